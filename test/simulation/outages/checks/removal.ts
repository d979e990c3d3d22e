/** A dead or deliberately removed instance is delisted in time and stays delisted. */
import { check } from '../../cluster/violation.ts';
import { formatTime } from '../journal.ts';
import { nowMs } from '../platform/scheduler.ts';
import { EXPIRY_MS, GUARD_MS, PROBE_DETECTION_MS, READER_UPDATE_MS, RECONNECT_MS } from './bounds.ts';
import type { InstanceTruth, Removal } from './truth.ts';
import type { View } from './view.ts';

export function checkRemovals(view: View): void {
  // Exception: after regaining permission, a reader may hold an instance until it sees the marker's deletion.
  if (view.reader.denial === 'holds' && nowMs() - view.changedMs < READER_UPDATE_MS) return;
  for (const truth of view.instances) {
    if (truth.isShadowed(view) || truth.removals.size === 0 || isKeptUnmarked(view, truth)) continue;
    for (const removal of truth.removals.values()) {
      const { cause, sinceMs, informedViews } = removal;
      if (!informedViews.has(view) && hasSeenRemoval(view, truth, removal)) informedViews.add(view);
      check(
        !informedViews.has(view) || !view.includes(truth),
        'removal',
        () => `${view}, although ${truth.instance.id} has been ${cause} since ${formatTime(sinceMs)}`,
      );
    }
  }
}

/** Exception: some outputs guard an unmarked instance, and others retain it after a restore. */
function isKeptUnmarked(view: View, truth: InstanceTruth): boolean {
  const { output, connectedMs, markersDeniedMs } = view;
  const { restoredMs, restoredUnmarkedMs, unmarkedMs, registeredMs } = truth;
  if (output.unmarkedPolicy === undefined) return false;
  // A marker that is created and deleted during a restore or an interruption may never reach the reader.
  const mayBeUnseen =
    registeredMs > view.interruptedMs - READER_UPDATE_MS && registeredMs < nowMs() - connectedMs + READER_UPDATE_MS;
  if (mayBeUnseen && connectedMs < EXPIRY_MS + GUARD_MS) return true;
  const lastMs = Math.max(
    restoredUnmarkedMs,
    ...(output.unmarkedPolicy === 'guard' ? [unmarkedMs, restoredMs, markersDeniedMs] : []),
  );
  // The clock starts when the reader sees the expiry.
  return lastMs > -Infinity && Math.min(nowMs() - lastMs, connectedMs) < EXPIRY_MS + GUARD_MS;
}

function hasSeenRemoval(view: View, truth: InstanceTruth, removal: Removal): boolean {
  const { reader, connectedMs } = view;
  const { cause, sinceMs, dueMs = Number.POSITIVE_INFINITY, revival } = removal;
  // Exception: an active hold continues if the reader loses permission to see the reason to end it.
  if (reader.denial === 'holds' && truth.leftUnannouncedMs > -Infinity) return false;
  // Exception: without the `json` layout, a reader learns of a removal only when the address is deleted.
  if (reader.denial === 'details' && truth.isDocumentOnly) return false;
  // Nothing else could have changed the list, so the reader has applied this removal and must not undo it.
  const quietMs = Math.min(connectedMs, truth.connectedTimer.ms) - (nowMs() - sinceMs);
  // Exception: until the marker's deletion arrives, only a drain is distinguishable from an expiry.
  const isEvident = removal.wasStable && (cause === 'drained' || !truth.isMarkerDelayed);
  if (isEvident && quietMs >= RECONNECT_MS + READER_UPDATE_MS && view.ports && !view.includes(truth)) return true;
  // A reader that saw a restore bring the instance back does not hold it.
  const hasWatched = revival?.informedViews.has(view) && (reader.startedMs ?? Infinity) < revival.restoredMs;
  if (
    hasWatched &&
    connectedMs >= nowMs() - revival!.restoredMs - READER_UPDATE_MS &&
    truth.expiredTimer.ms >= RECONNECT_MS
  )
    return true;
  if (nowMs() < dueMs) return false;
  if (cause === 'overdue') return connectedMs >= RECONNECT_MS + truth.instance.traits.holdMs!;
  if (cause !== 'dead') return connectedMs >= RECONNECT_MS;
  // Exception: without an address record, a reader detects the takeover only if it sees the other service start.
  const { successor } = truth;
  const isUnclaimed = successor !== undefined && !successor.host.writesMarkers;
  if (isUnclaimed && !(reader.program.seesAllServices && connectedMs >= nowMs() - successor.sinceMs + RECONNECT_MS))
    return false;
  return connectedMs >= RECONNECT_MS + PROBE_DETECTION_MS;
}
