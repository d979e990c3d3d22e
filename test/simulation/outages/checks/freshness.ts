/** A reader that cannot use the store says so, and says since when. */
import { check } from '../../cluster/violation.ts';
import { formatTime } from '../journal.ts';
import { RECONNECT_MS, STALE_MS } from './bounds.ts';
import type { View } from './view.ts';

/** Responses that were on their way, and the interval of the checks. */
const TOLERANCE_MS = 500;

/** `cutOffMs`: for how long the reader has had no access to the store; negative if it has access. */
export function checkFreshness({ reader, query, connectedMs }: View, cutOffMs: number): void {
  const name = query.service;
  const freshness = reader.startedMs === undefined ? undefined : reader.freshnessOf(name);
  if (freshness === undefined) return;
  const { state, confirmedAt } = freshness;
  const ageMs = Date.now() - (confirmedAt?.getTime() ?? 0);
  const cutOff = () => `${reader.name} has been cut off for ${formatTime(cutOffMs)}`;
  check(state === 'stale' || cutOffMs < STALE_MS, 'freshness', () => `${cutOff()}, but reports ${name} as current`);
  check(ageMs >= cutOffMs - TOLERANCE_MS, 'freshness', () => `${cutOff()}, but reports an age of ${formatTime(ageMs)}`);
  check(
    state === 'current' || reader.denial !== undefined || connectedMs < RECONNECT_MS,
    'convergence',
    () => `${reader.name} has been connected for ${formatTime(connectedMs)}, but reports ${JSON.stringify(freshness)}`,
  );
}
