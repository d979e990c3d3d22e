/**
 * Starting a program forks the test worker, which copies the page tables of its malloc heap. By default, glibc soon
 * allocates the embedded members' 8 MiB buffers there, and each fork takes tens of milliseconds. These settings keep
 * large buffers out of that heap and back it with huge pages. Other C libraries ignore them.
 */
export const MALLOC_TUNABLES = [
  `glibc.malloc.mmap_threshold=${512 * 2 ** 10}`,
  // A fixed mmap threshold also fixes this one, whose default would release and refault memory constantly.
  `glibc.malloc.trim_threshold=${64 * 2 ** 20}`,
  'glibc.malloc.hugetlb=1',
].join(':');
