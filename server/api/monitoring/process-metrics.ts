/** Process metrics, with the standard Prometheus client names. */
import { readdirSync } from 'node:fs';
import type { Registry } from 'prom-client';
import { descriptorLimit } from '../../../lib/host/descriptors.ts';
import { readFileOrEmpty } from '../../../lib/host/read-file.ts';
import { plainMetrics } from './plain-metrics.ts';

export function processMetrics(registry: Registry): void {
  const startSeconds = Date.now() / 1000 - process.uptime();
  const { gauge, counter } = plainMetrics(registry);
  gauge('process_resident_memory_bytes', 'Resident memory size in bytes.', () => process.memoryUsage.rss());
  gauge('process_start_time_seconds', 'Start time of the process since unix epoch in seconds.', () => startSeconds);
  counter('process_cpu_seconds_total', 'Total user and system CPU time spent in seconds.', () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  gauge('process_open_fds', 'Number of open file descriptors.', openDescriptors);
  gauge('process_max_fds', 'Maximum number of open file descriptors.', descriptorLimit);
  gauge('os_fd_used', 'The number of used file descriptors.', openDescriptors);
  gauge('os_fd_limit', 'The file descriptor limit.', descriptorLimit);
  gauge('process_virtual_memory_bytes', 'Virtual memory size in bytes.', virtualMemory);
  gauge('nodejs_heap_size_total_bytes', 'Heap size of the process in bytes.', () => process.memoryUsage().heapTotal);
  gauge('nodejs_heap_size_used_bytes', 'Heap memory in use, in bytes.', () => process.memoryUsage().heapUsed);
}

/** Returns 0 on systems other than Linux. */
function openDescriptors(): number {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return 0;
  }
}

/** Returns 0 on systems other than Linux. */
function virtualMemory(): number {
  return Number(/^VmSize:\s+(\d+) kB/m.exec(readFileOrEmpty('/proc/self/status'))?.[1] ?? 0) * 1024;
}
