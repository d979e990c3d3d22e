/**
 * The default metrics of prom-client, which the renderer exposes. The library registers only those that the platform
 * supports, and the reference must not depend on the platform. A test compares this list with a running renderer.
 */
import type { MetricDoc } from './exposition.ts';

const define = (type: string, name: string, help: string, ...labels: string[]): MetricDoc => ({
  name,
  type,
  labels,
  help,
});

export const NODE_METRICS: readonly MetricDoc[] = [
  define('counter', 'process_cpu_user_seconds_total', 'CPU time spent in user mode, in seconds.'),
  define('counter', 'process_cpu_system_seconds_total', 'CPU time spent in kernel mode, in seconds.'),
  define('counter', 'process_cpu_seconds_total', 'Total user and system CPU time spent in seconds.'),
  define('gauge', 'process_start_time_seconds', 'Start time of the process since unix epoch in seconds.'),
  define('gauge', 'process_resident_memory_bytes', 'Resident memory size in bytes.'),
  define('gauge', 'process_virtual_memory_bytes', 'Virtual memory size in bytes. Linux only.'),
  define('gauge', 'process_heap_bytes', 'Size of the data segment in bytes. Linux only.'),
  define('gauge', 'process_open_fds', 'Number of open file descriptors. Linux only.'),
  define('gauge', 'process_max_fds', 'Maximum number of open file descriptors. Linux only.'),
  define('gauge', 'nodejs_eventloop_lag_seconds', 'Event loop delay at the time of the scrape, in seconds.'),
  define('gauge', 'nodejs_eventloop_lag_min_seconds', 'The minimum recorded event loop delay.'),
  define('gauge', 'nodejs_eventloop_lag_max_seconds', 'The maximum recorded event loop delay.'),
  define('gauge', 'nodejs_eventloop_lag_mean_seconds', 'The mean of the recorded event loop delays.'),
  define('gauge', 'nodejs_eventloop_lag_stddev_seconds', 'The standard deviation of the recorded event loop delays.'),
  define('gauge', 'nodejs_eventloop_lag_p50_seconds', 'The 50th percentile of the recorded event loop delays.'),
  define('gauge', 'nodejs_eventloop_lag_p90_seconds', 'The 90th percentile of the recorded event loop delays.'),
  define('gauge', 'nodejs_eventloop_lag_p99_seconds', 'The 99th percentile of the recorded event loop delays.'),
  define('gauge', 'nodejs_active_resources', 'Number of resources that keep the event loop alive, by type.', 'type'),
  define('gauge', 'nodejs_active_resources_total', 'Number of resources that keep the event loop alive.'),
  define('gauge', 'nodejs_active_handles', 'Number of active libuv handles, by type.', 'type'),
  define('gauge', 'nodejs_active_handles_total', 'Number of active libuv handles.'),
  define('gauge', 'nodejs_active_requests', 'Number of active libuv requests, by type.', 'type'),
  define('gauge', 'nodejs_active_requests_total', 'Number of active libuv requests.'),
  define('gauge', 'nodejs_heap_size_total_bytes', 'Allocated size of the V8 heap, in bytes.'),
  define('gauge', 'nodejs_heap_size_used_bytes', 'Used size of the V8 heap, in bytes.'),
  define('gauge', 'nodejs_external_memory_bytes', 'Memory of buffers and other objects outside the V8 heap, in bytes.'),
  define('gauge', 'nodejs_heap_space_size_total_bytes', 'Allocated size of each V8 heap space, in bytes.', 'space'),
  define('gauge', 'nodejs_heap_space_size_used_bytes', 'Used size of each V8 heap space, in bytes.', 'space'),
  define('gauge', 'nodejs_heap_space_size_available_bytes', 'Free size of each V8 heap space, in bytes.', 'space'),
  define(
    'gauge',
    'nodejs_version_info',
    'Always 1. The labels give the Node.js version.',
    'version',
    'major',
    'minor',
    'patch',
  ),
  define(
    'histogram',
    'nodejs_gc_duration_seconds',
    'Garbage collection duration by kind, one of major, minor, incremental or weakcb.',
    'kind',
  ),
];
