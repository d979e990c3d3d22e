/** An instance that is dead or was removed on purpose leaves in time, and stays out. */
import { check } from '../../sim/violation.ts';
import { formatTime } from '../journal.ts';
import { nowMs } from '../platform/scheduler.ts';
import { EXPIRY_MS, GUARD_MS, PROBE_MS, RECONNECT_MS } from './bounds.ts';
import { describeView, type View } from './view.ts';

export function checkRemovals(view: View): void {
  const { reader, ports, connectedMs } = view;
  for (const { instance, removals, restoredUnmarkedMs, interruptedMs } of view.instances) {
    // Exception: an instance without a marker is guarded by `resolve`, and retained by the renderer after a restore.
    if (reader.name !== 'dns' && nowMs() - restoredUnmarkedMs < EXPIRY_MS + GUARD_MS) continue;
    if (reader.name === 'resolve' && nowMs() - interruptedMs < EXPIRY_MS + GUARD_MS) continue;
    for (const { cause, sinceMs, dueMs = Number.POSITIVE_INFINITY, informed } of removals.values()) {
      if (nowMs() >= dueMs && connectedMs >= RECONNECT_MS + (cause === 'dead' ? PROBE_MS : 0)) informed.add(reader);
      check(
        !informed.has(reader) || !ports?.includes(instance.port),
        'removal',
        () => `${describeView(view)}, although ${instance.id} has been ${cause} since ${formatTime(sinceMs)}`,
      );
    }
  }
}
