/** The host's boot ID and monotonic clock. */
import { readFileOrEmpty } from '../files/read-file.ts';

/** Returns a string that changes with every boot; empty if the system has none. */
export function readBootId(): string {
  return readFileOrEmpty('/proc/sys/kernel/random/boot_id').trim();
}

/** Unlike `performance.now()`, this clock is shared by all processes. Unlike `Date.now()`, it never jumps. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
