/** A reader that cannot use the store reports that it is stale, and since when. */
import { check } from '../../cluster/violation.ts';
import { formatTime } from '../journal.ts';
import { RECONNECT_MS, STALE_DETECTION_MS } from './bounds.ts';
import type { View } from './view.ts';

/** Allows for in-flight responses and the check interval. */
const TOLERANCE_MS = 500;

/** `cutOffMs` is how long the reader has been cut off from the store, or negative if it is connected. */
export function checkFreshness({ reader, query, connectedMs }: View, cutOffMs: number): void {
  const name = query.service;
  const freshness = reader.startedMs === undefined ? undefined : reader.readFreshness(name);
  if (freshness === undefined) return;
  const { state, confirmedAt } = freshness;
  const ageMs = Date.now() - (confirmedAt?.getTime() ?? 0);
  const describeCutOff = () => `${reader.name} has been cut off for ${formatTime(cutOffMs)}`;
  check(
    state === 'stale' || cutOffMs < STALE_DETECTION_MS,
    'freshness',
    () => `${describeCutOff()}, but reports ${name} as current`,
  );
  check(
    ageMs >= cutOffMs - TOLERANCE_MS,
    'freshness',
    () => `${describeCutOff()}, but reports an age of ${formatTime(ageMs)}`,
  );
  check(
    state === 'current' || reader.denial !== undefined || connectedMs < RECONNECT_MS,
    'convergence',
    () => `${reader.name} has been connected for ${formatTime(connectedMs)}, but reports ${JSON.stringify(freshness)}`,
  );
}
