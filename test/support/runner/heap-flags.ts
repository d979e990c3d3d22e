import { spawnSync } from 'node:child_process';
import { totalmem } from 'node:os';

/**
 * A test process keeps every module that it has loaded, so full garbage collections are costly. By default, V8 runs one
 * whenever a few members have allocated their log buffers, which takes a sixth of the fast tests' CPU time.
 */
const FLAGS = [
  '--initial-old-space-size=512',
  '--heap-growing-percent=200',
  '--external-memory-accounted-in-global-limit',
  '--no-memory-reducer',
];

/** Empty if this version of Node.js lacks one of the flags. */
export const HEAP_FLAGS = spawnSync(process.execPath, [...FLAGS, '--eval', '0']).status === 0 ? FLAGS : [];

const SLOW_MEMORY_BYTES_MIN = 15 * 2 ** 30;
const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

/** With the flags, each of up to eight slow workers grows to about 1 GiB, so a small host does without them. */
export const SLOW_HEAP_FLAGS = memoryBytes >= SLOW_MEMORY_BYTES_MIN ? HEAP_FLAGS : [];
