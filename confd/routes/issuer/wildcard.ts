/** When a wildcard certificate of the group makes a host's own certificate unnecessary. */
import { findDueTime, findOverdueTime } from '../../../model/certificates/validity.ts';
import type { HostIssuance } from './host-state.ts';
import type { Round } from './round.ts';

/** `hosts` are those that the issuer looks after. A wildcard that is in trouble leaves its hosts to order for themselves. */
export function isCoveredByWildcard(
  round: Round,
  { wildcard }: HostIssuance,
  hosts: ReadonlyMap<string, HostIssuance>,
): boolean {
  if (wildcard === undefined) return false;
  const { replica, settings, nowMs, timing, view } = round;
  const state = view.hosts.has(wildcard.host) ? hosts.get(wildcard.host) : undefined;
  const current = replica.read(wildcard.registerPath)?.current;
  if (current?.directory === settings.directory && !current.isRevoked)
    return round.waitsUntil(state === undefined ? findDueTime(current) : findOverdueTime(current));
  // A wildcard that only waits for the hook or the DNS is no slower than its hosts would be.
  if (state === undefined || state.obstacle?.retryAtMs !== undefined || round.readRecord(state.recordPath).failures > 0)
    return false;
  // The first certificate is on its way, unless this round finds an obstacle.
  return round.waitsUntil(nowMs + timing.patienceMs);
}
