/**
 * Takes the open orders one step further. Each step follows from the saved record and from what the CA last said, so a new
 * issuer resumes where its predecessor stopped.
 *
 *     reserved -> create -> save the URL -> validate -> count -> finalize -> download -> save the certificate
 */
import type { Order } from '../../../lib/acme/authority.ts';
import type { Certificate } from '../../../lib/certificates/certificate.ts';
import { LIMITS_PATH } from '../../../model/certificates/record-keys.ts';
import type { OrderRecord } from '../../../model/certificates/records.ts';
import { knowsVersion, replaceValue } from '../../../model/certificates/register.ts';
import { DAY_MS, measureLifetime } from '../../../model/certificates/validity.ts';
import type { LimitName } from '../certificates/settings.ts';
import type { IssuerStep, Save } from './actions.ts';
import type { DnsChallenges } from './dns-challenges.ts';
import type { HostIssuance, OpenHost } from './host-state.ts';
import type { Round } from './round.ts';
import { IssuerTiming, RETRY_AFTER_MS_MAX } from './timing.ts';
import { describeUnready, usesDns } from './view.ts';

/** The Date header is truncated to seconds, and may come from another of the CA's servers. */
const CLOCK_TOLERANCE_MS = 5_000;
/** Let's Encrypt treats an order as a renewal for 120 days after the last issuance. An order can stay open for seven. */
const RENEWAL_MS_MAX = 110 * DAY_MS;
/** The CA spends its tokens at issuance. If that is delayed for longer, the budget has refilled too early. */
const COUNT_VALID_MS = 3 * 3_600_000;

/** Renewals are exempt from the limit per domain. */
export function listIssuanceLimits(round: Round, state: HostIssuance): LimitName[] {
  const current = round.replica.read(state.registerPath)?.current;
  const isRenewal =
    current?.directory === round.settings.directory && round.nowMs < current.validFromMs + RENEWAL_MS_MAX;
  return isRenewal ? ['host'] : ['domain', 'host'];
}

/** Whether this issuer has reserved or created the order, and has not saved the outcome. */
export const isStarting = ({ order, attempt, isWanted }: OpenHost): boolean =>
  order.url === undefined && attempt.progress !== undefined && (isWanted || attempt.progress.kind !== 'reserved');

/** Creates an order only while no other one's URL is unsaved, so a kill loses at most one. */
export function advanceOrders(round: Round, open: readonly OpenHost[], dns: DnsChallenges, mayCreate: boolean): void {
  const isUnsaved = ({ state, order, attempt }: OpenHost): boolean =>
    round.findRunning(state.host)?.kind === 'create' ||
    (order.url === undefined && attempt.progress?.kind === 'polled');
  for (const entry of open) {
    const { state, record, attempt } = entry;
    const reason = attempt.failure ?? record.error;
    const retryAtMs = attempt.failure === undefined ? undefined : attempt.notBeforeMs;
    state.obstacle = reason === undefined ? undefined : { reason, retryAtMs };
    if (round.findRunning(state.host) !== undefined) continue;
    const step = saveOutcome(round, entry) ?? proceed(round, entry, dns);
    const isCreation = typeof step === 'object' && step.kind === 'create';
    if (!isCreation || (mayCreate && !open.some(isUnsaved))) round.take(step);
  }
}

/** What the CA has said is saved at once, whether or not the order can continue. */
function saveOutcome(round: Round, entry: OpenHost): IssuerStep | undefined {
  const { record, order, attempt } = entry;
  const { progress } = attempt;
  if (isObsolete(round, entry)) return saveRecord(round, entry, { ...record, order: undefined });
  if (progress?.kind === 'failed') return fail(round, entry, progress.reason, progress.retryAtMs);
  if (progress?.kind === 'issued') return complete(round, entry, progress.certificate);
  if (order.url !== undefined) return undefined;
  if (progress?.kind === 'polled')
    return saveRecord(round, entry, { ...record, order: { ...order, url: progress.order.url } });
  if (round.waitsUntil(order.startedMs + round.timing.creationMs)) return undefined;
  return saveRecord(round, entry, { ...record, order: undefined });
}

function proceed(round: Round, entry: OpenHost, dns: DnsChallenges): IssuerStep | undefined {
  const { state, record, order, attempt } = entry;
  const { progress } = attempt;
  const call = { host: state.host, orderId: order.id };
  if (!entry.isWanted || round.waitsUntil(attempt.notBeforeMs)) return undefined;
  if (progress?.kind === 'polled') return followStatus(round, entry, dns, progress.order);
  if (order.url !== undefined) return { kind: 'poll', ...call, url: order.url };
  if (progress?.kind !== 'reserved') return undefined;
  // The CA may have rejected the last order because it does not know the certificate.
  const replaces = record.failures === 0 ? state.renewal.findCertificateId(order.baseId) : undefined;
  return { kind: 'create', ...call, replaces };
}

/** A restored or replayed record must not bring back an earlier certificate. */
function isObsolete(round: Round, { state, order }: OpenHost): boolean {
  const register = round.replica.read(state.registerPath);
  return order.baseId !== (register?.current?.id ?? '') || (register !== undefined && knowsVersion(register, order.id));
}

function followStatus(round: Round, entry: OpenHost, dns: DnsChallenges, polled: Order): IssuerStep | undefined {
  const { state, order, attempt } = entry;
  const call = { host: state.host, orderId: order.id };
  const { status, certificateUrl, error } = polled;
  if (status === 'pending' && !attempt.hasRequestedValidation) {
    if (!usesDns(state.host, round.settings)) return { kind: 'validate', ...call, order: polled, type: 'http-01' };
    const step = dns.prove(round, entry, polled);
    return typeof step === 'string' ? fail(round, entry, step) : step;
  }
  if (status === 'invalid' || error !== undefined) return fail(round, entry, error ?? 'the CA has rejected the order');
  if (certificateUrl !== undefined) return { kind: 'download', ...call, url: certificateUrl, key: order.key };
  if (status !== 'ready') return { kind: 'poll', ...call, url: polled.url };
  const isCounted = order.isCounted && round.nowMs < order.startedMs + COUNT_VALID_MS;
  return isCounted ? { kind: 'finalize', ...call, order: polled, key: order.key } : count(round, entry);
}

/** Like the CA, counts only the certificates that are issued, so that failing hosts use up no weekly limit. */
function count(round: Round, entry: OpenHost): IssuerStep | undefined {
  const { nowMs, replica, budget } = round;
  const { state, record, order } = entry;
  // Tokens are not spent on a call that cannot follow.
  if (!round.hasSlot('order')) return undefined;
  const limits = listIssuanceLimits(round, state);
  const shortage = budget.findShortage(limits, state);
  if (shortage !== undefined) {
    state.obstacle = { reason: `waiting for the rate limit "${shortage.limit}"`, retryAtMs: shortage.untilMs };
    return shortage.untilMs;
  }
  const save = saveRecord(round, entry, { ...record, order: { ...order, isCounted: true, startedMs: nowMs } });
  return { ...save, changes: [...save.changes, replica.prepare(LIMITS_PATH, budget.spend(limits, state))] };
}

function complete(round: Round, entry: OpenHost, certificate: Certificate): IssuerStep {
  const { nowMs, replica, timing } = round;
  const { directory } = round.settings;
  const { host } = entry.state;
  const { names, validFromMs, validToMs } = certificate;
  if (!names.includes(host) || validToMs <= nowMs || validFromMs > nowMs + timing.orderMs)
    return fail(round, entry, 'the CA has issued a certificate that is not valid for the host');
  if (validFromMs > nowMs + CLOCK_TOLERANCE_MS) return validFromMs;
  const version = { ...certificate, directory, id: entry.order.id, rank: validToMs };
  const register = replaceValue(replica.read(entry.state.registerPath), version);
  const retryAtMs = nowMs + new IssuerTiming(measureLifetime(certificate)).restMs;
  const save = saveRecord(round, entry, { directory, failures: 0, retryAtMs });
  const fields = { host, expires: new Date(validToMs).toISOString() };
  return {
    ...save,
    changes: [...save.changes, replica.prepare(entry.state.registerPath, register)],
    event: { isFailure: false, message: 'certificate issued', fields },
  };
}

function fail(round: Round, entry: OpenHost, reason: string, suggestedAtMs = 0): Save {
  const { nowMs, settings, timing } = round;
  const { host } = entry.state;
  const failures = entry.record.failures + 1;
  const backoffEndMs = nowMs + timing.afterFailedOrder(failures);
  const retryAtMs = Math.max(backoffEndMs, Math.min(suggestedAtMs, nowMs + RETRY_AFTER_MS_MAX));
  const error = reason + describeUnready(round.listUnready(host));
  const fields = { host, error, nextAttempt: new Date(retryAtMs).toISOString() };
  return {
    ...saveRecord(round, entry, { directory: settings.directory, failures, retryAtMs, error }),
    event: { isFailure: true, message: 'cannot obtain a certificate', fields },
  };
}

function saveRecord({ replica }: Round, { state }: OpenHost, record: OrderRecord): Save {
  return { kind: 'save', host: state.host, changes: [replica.prepare(state.recordPath, record)] };
}
