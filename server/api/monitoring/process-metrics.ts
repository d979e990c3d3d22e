/** Process metrics, with the standard Prometheus client names. */
import { readdirSync } from 'node:fs';
import type { Registry } from 'prom-client';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { readDescriptorLimit } from '../../../lib/host/descriptor-limit.ts';
import { createPlainMetrics } from './plain-metrics.ts';

export function registerProcessMetrics(registry: Registry): void {
  const startSeconds = Date.now() / 1000 - process.uptime();
  const { gauge, counter } = createPlainMetrics(registry);
  gauge('process_resident_memory_bytes', 'Resident memory size in bytes.', () => process.memoryUsage.rss());
  gauge('process_start_time_seconds', 'Start time of the process since unix epoch in seconds.', () => startSeconds);
  counter('process_cpu_seconds_total', 'Total user and system CPU time spent in seconds.', () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  gauge('process_open_fds', 'Number of open file descriptors.', countOpenDescriptors);
  gauge('process_max_fds', 'Maximum number of open file descriptors.', readDescriptorLimit);
  gauge('os_fd_used', 'The number of used file descriptors.', countOpenDescriptors);
  gauge('os_fd_limit', 'The file descriptor limit.', readDescriptorLimit);
  gauge('process_virtual_memory_bytes', 'Virtual memory size in bytes.', readVirtualMemoryBytes);
  gauge('nodejs_heap_size_total_bytes', 'Heap size of the process in bytes.', () => process.memoryUsage().heapTotal);
  gauge('nodejs_heap_size_used_bytes', 'Heap memory in use, in bytes.', () => process.memoryUsage().heapUsed);
}

/** Returns 0 on systems other than Linux. */
function countOpenDescriptors(): number {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return 0;
  }
}

/** Returns 0 on systems other than Linux. */
function readVirtualMemoryBytes(): number {
  return Number(/^VmSize:\s+(\d+) kB/m.exec(readFileOrEmpty('/proc/self/status'))?.[1] ?? 0) * 1024;
}
