/** The issuer's writes that belong to no order. */
import { getRecordName, isPathOf, LIMITS_PATH } from '../../../model/certificates/record-keys.ts';
import type { LimitState } from '../../../model/certificates/records.ts';
import { DAY_MS } from '../../../model/certificates/validity.ts';
import { PAUSE_NAMES, type PauseName } from './budget.ts';
import type { Round } from './round.ts';

/** Lets a successor honor the CA's Retry-After. */
export function savePauses(round: Round, pauses: Readonly<Record<PauseName, number>>): void {
  const { nowMs, budget } = round;
  for (const name of PAUSE_NAMES)
    if (pauses[name] > Math.max(nowMs, budget.findPauseEnd(name))) saveLimits(round, budget.pause(name, pauses[name]));
}

/** Saves the CA's time when a certificate has expired, because no renderer removes one by its own clock alone. */
export function confirmExpiry(round: Round): void {
  if (!round.waitsUntil(round.replica.findUnconfirmedExpiry() + 1)) saveLimits(round, round.budget.refill());
}

/** A host keeps its backoff and its order for a day without a route, so that a redeploy resets neither. */
export function removeStaleRecords(round: Round, isRouted: (host: string) => boolean): void {
  const { replica } = round;
  for (const path of replica.stored.keys()) {
    if (!isPathOf(path, 'orders')) continue;
    const host = getRecordName(path);
    const record = isRouted(host) ? undefined : replica.read(path);
    if (record && !round.waitsUntil(Math.max(record.retryAtMs, record.order?.startedMs ?? 0) + DAY_MS))
      round.take({ kind: 'save', host, changes: [replica.prepare(path, undefined)] });
  }
}

function saveLimits(round: Round, state: LimitState): void {
  const { replica } = round;
  if (!replica.isUnreadable(LIMITS_PATH)) round.take({ kind: 'save', changes: [replica.prepare(LIMITS_PATH, state)] });
}
