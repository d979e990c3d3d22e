/**
 * Takes an open order one step further. Each step follows from the saved record and from what the CA last said, so a new
 * issuer resumes where its predecessor stopped.
 *
 *     reserved -> create -> save the URL -> validate -> count -> finalize -> download -> save the certificate
 */
import type { Order } from '../../../lib/acme/authority.ts';
import type { Certificate } from '../../../lib/certificates/certificate.ts';
import { LIMITS_PATH } from '../../../model/certificates/record-keys.ts';
import type { OpenOrder, OrderRecord } from '../../../model/certificates/records.ts';
import { knowsVersion, replaceValue } from '../../../model/certificates/register.ts';
import { measureLifetime } from '../../../model/certificates/validity.ts';
import type { Replica } from '../certificates/replica.ts';
import type { LimitName } from '../certificates/settings.ts';
import type { Action, Progress, Save } from './actions.ts';
import type { Budget, Demand } from './budget.ts';
import { RETRY_AFTER_MS_MAX, Timing } from './timing.ts';

/** The Date header is truncated to seconds, and may come from another of the CA's servers. */
const CLOCK_TOLERANCE_MS = 5_000;

export interface OrderContext extends Demand {
  readonly nowMs: number;
  readonly directory: string;
  readonly replica: Replica;
  readonly budget: Budget;
  readonly timing: Timing;
  readonly record: OrderRecord;
  readonly order: OpenOrder;
  readonly progress: Progress | undefined;
  /** The CA's identifier of the current certificate, if it knows one. */
  readonly certificateId: string | undefined;
  /** The load balancers that are not known to answer the host's challenge. */
  readonly unready: readonly string[];
}

/** A number is the time at which to ask again. */
export type Step = Action | number;

/** Let's Encrypt exempts a host for which it has issued before from the limit per domain. */
export function listIssuanceLimits(replica: Replica, host: string, directory: string): LimitName[] {
  return replica.read(`acme/${host}` as const)?.current?.directory === directory ? ['host'] : ['host', 'domain'];
}

export function advanceOrder(context: OrderContext): Step {
  const { host, nowMs, record, order, progress, timing } = context;
  const call = { host, orderId: order.id };
  if (isObsolete(context)) return saveRecord(context, { ...record, order: undefined });
  if (progress?.kind === 'failed') return fail(context, progress.reason, progress.retryAfterMs);
  if (progress?.kind === 'issued') return complete(context, progress.certificate);
  if (order.url !== undefined)
    return progress?.kind === 'polled'
      ? followStatus(context, progress.order)
      : { kind: 'poll', ...call, url: order.url };
  if (progress?.kind === 'polled')
    return saveRecord(context, { ...record, order: { ...order, url: progress.order.url } });
  const abandonMs = order.startedMs + timing.creationMs;
  if (nowMs >= abandonMs) return saveRecord(context, { ...record, order: undefined });
  if (progress === undefined) return abandonMs;
  // The CA may have rejected the last order because it does not know the certificate.
  return { kind: 'create', ...call, replaces: record.failures === 0 ? context.certificateId : undefined };
}

/** A restored or replayed record must not bring back an earlier certificate. */
function isObsolete({ host, replica, order }: OrderContext): boolean {
  const register = replica.read(`acme/${host}` as const);
  return order.baseId !== (register?.current?.id ?? '') || (register !== undefined && knowsVersion(register, order.id));
}

function followStatus(context: OrderContext, polled: Order): Step {
  const { host, nowMs, order, timing } = context;
  const call = { host, orderId: order.id };
  const { status, certificateUrl, error = 'the CA has rejected the order' } = polled;
  if (status === 'invalid') return fail(context, error);
  if (status === 'valid' && certificateUrl !== undefined)
    return { kind: 'download', ...call, url: certificateUrl, key: order.key };
  if (nowMs >= order.startedMs + timing.orderMs) return fail(context, `the order timed out while it was ${status}`);
  if (status === 'pending') return { kind: 'validate', ...call, order: polled };
  if (status !== 'ready') return { kind: 'poll', ...call, url: polled.url };
  return order.isCounted ? { kind: 'finalize', ...call, order: polled, key: order.key } : count(context);
}

/** Like the CA, counts only the certificates that are issued, so that failing hosts use up no weekly limit. */
function count(context: OrderContext): Step {
  const { host, directory, replica, budget, record, order, timing } = context;
  const limits = listIssuanceLimits(replica, host, directory);
  const shortage = budget.findShortage(limits, context);
  if (shortage !== undefined) return Math.min(shortage.untilMs, order.startedMs + timing.orderMs);
  const save = saveRecord(context, { ...record, order: { ...order, isCounted: true } });
  return { ...save, changes: [...save.changes, replica.prepare(LIMITS_PATH, budget.spend(limits, context))] };
}

function complete(context: OrderContext, certificate: Certificate): Step {
  const { host, nowMs, directory, replica, order, timing } = context;
  const { names, validFromMs, validToMs } = certificate;
  if (!names.includes(host) || validToMs <= nowMs || validFromMs > nowMs + timing.orderMs)
    return fail(context, 'the CA has issued a certificate that is not valid for the host');
  if (validFromMs > nowMs + CLOCK_TOLERANCE_MS) return validFromMs;
  const path = `acme/${host}` as const;
  const register = replaceValue(replica.read(path), { ...certificate, directory, id: order.id, rank: validToMs });
  const retryAtMs = nowMs + new Timing(measureLifetime(certificate)).restMs;
  const save = saveRecord(context, { directory, failures: 0, retryAtMs });
  const fields = { host, expires: new Date(validToMs).toISOString() };
  return {
    ...save,
    changes: [...save.changes, replica.prepare(path, register)],
    event: { isFailure: false, message: 'certificate issued', fields },
  };
}

function fail(context: OrderContext, reason: string, retryAfterMs = 0): Save {
  const { host, nowMs, directory, record, timing, unready } = context;
  const failures = record.failures + 1;
  const retryAtMs = nowMs + Math.max(timing.afterFailedOrder(failures), Math.min(retryAfterMs, RETRY_AFTER_MS_MAX));
  const error = reason + describeUnready(unready);
  const fields = { host, error, nextAttempt: new Date(retryAtMs).toISOString() };
  return {
    ...saveRecord(context, { directory, failures, retryAtMs, error }),
    event: { isFailure: true, message: 'cannot obtain a certificate', fields },
  };
}

export const describeUnready = (nodes: readonly string[]): string =>
  nodes.length === 0 ? '' : `; not confirmed to answer the challenge: ${nodes.slice(0, 10).join(', ')}`;

function saveRecord({ host, replica }: OrderContext, record: OrderRecord): Save {
  return { kind: 'save', host, changes: [replica.prepare(`orders/${host}` as const, record)] };
}
