/** A session of Consul's API, which can hold locks: its request, its value in the store, and its JSON. */
import { z } from 'zod';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { parseGoDuration } from '../../../lib/flags/duration.ts';
import { Refusal } from '../../api/refusal.ts';
import { plainFields } from '../form.ts';
import { type OnDamaged, parseRecord } from './damaged.ts';
import { LOCK_DELAY_SECONDS_MAX, sessionKey } from './entry.ts';

const NS_PER_MS = 1e6;
const TTL_MS_MIN = 10_000;
const TTL_MS_MAX = 24 * 3_600_000;
const LOCK_DELAY_NS = 15e9;
const LOCK_DELAY_NS_MAX = LOCK_DELAY_SECONDS_MAX * 1e9;
/** Consul takes a lower number for seconds. */
const NANOSECONDS_MIN = 1_000;
/** The check of the node, on which sessions depend. */
const NODE_CHECK = 'serfHealth';

const stored = z.object({
  id: z.string(),
  name: z.string(),
  node: z.string(),
  lockDelayNs: z.number().nonnegative().transform(capLockDelay),
  behavior: z.enum(['release', 'delete']),
  /** A Go duration; empty if the session lives as long as its agent. */
  ttl: z.string().refine((ttl) => ttl === '' || parseGoDuration(ttl) !== undefined),
  checks: z.array(z.string()),
  /** The caller that created the session; empty if it was anonymous. Agents of 0.2.0 do not record it. */
  owner: z.string().optional(),
});
export type NewSession = z.infer<typeof stored>;

export interface Session extends NewSession {
  readonly lease: bigint;
  readonly created: number;
}

/** Returns undefined if another program has written something else to the key. */
export function readSession(pair: KeyValue | undefined, onDamaged: OnDamaged): Session | undefined {
  const session = pair && parseRecord(pair, stored, onDamaged);
  if (pair === undefined || session === undefined) return undefined;
  if (pair.lease === 0n) onDamaged(pair, 'the session has no lease');
  else if (sessionKey(session.id) !== byteStringToUtf8(pair.key))
    onDamaged(pair, 'the session ID does not match the key');
  else return { ...session, lease: pair.lease, created: pair.create_revision };
  return undefined;
}

/** Reads the request for a session of this node. Like Consul, it ignores unknown fields. @throws Refusal */
export function sessionOf(body: unknown, id: string, node: string): NewSession {
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw new Refusal(400, 'Request decode failed: expected a JSON object');
  }
  const fields = plainFields(body) as Record<string, unknown>;
  const text = (name: string): string => {
    const value = fields[name] ?? '';
    if (typeof value === 'string') return value;
    throw new Refusal(400, `Request decode failed: ${name}: expected a string`);
  };
  const behavior = text('behavior') || 'release';
  if (behavior !== 'release' && behavior !== 'delete') {
    throw new Refusal(500, `Invalid Behavior setting '${behavior}'`);
  }
  if (![node, ''].includes(text('node'))) throw new Refusal(500, 'Missing node registration');
  const checks = checksOf(fields.checks ?? fields.nodechecks);
  const ttl = text('ttl');
  if (ttl !== '') checkTtl(ttl);
  return {
    id,
    name: text('name'),
    node,
    lockDelayNs: capLockDelay(lockDelayNs(fields.lockdelay)),
    behavior,
    ttl,
    checks,
  };
}

/** The milliseconds of a TTL; undefined if the session has none. */
export function ttlMs({ ttl }: Pick<NewSession, 'ttl'>): number | undefined {
  return ttl === '' ? undefined : parseGoDuration(ttl);
}

export function sessionView({ id, name, node, lockDelayNs, behavior, ttl, checks, created }: Session): object {
  return {
    ID: id,
    Name: name,
    Node: node,
    LockDelay: lockDelayNs,
    Behavior: behavior,
    TTL: ttl,
    NodeChecks: checks,
    ServiceChecks: null,
    CreateIndex: created,
    ModifyIndex: created,
  };
}

function checkTtl(ttl: string): void {
  const ms = parseGoDuration(ttl);
  if (ms === undefined) throw new Refusal(500, `Session TTL '${ttl}' invalid: time: invalid duration ${ttl}`);
  if (ms >= TTL_MS_MIN && ms <= TTL_MS_MAX) return;
  throw new Refusal(500, `Invalid Session TTL '${ms * NS_PER_MS}', must be between [10s=24h0m0s]`);
}

function capLockDelay(ns: number): number {
  return Math.min(Math.round(ns), LOCK_DELAY_NS_MAX);
}

function lockDelayNs(given: unknown): number {
  if (given === undefined || given === null) return LOCK_DELAY_NS;
  if (typeof given === 'number' && given >= 0) return given < NANOSECONDS_MIN ? given * 1e9 : given;
  const text = typeof given === 'string' ? given : JSON.stringify(given);
  const ms = parseGoDuration(text);
  if (ms === undefined) throw new Refusal(400, `Request decode failed: time: invalid duration ${text}`);
  return ms * NS_PER_MS;
}

function checksOf(given: unknown): string[] {
  if (given === undefined || given === null) return [NODE_CHECK];
  if (!Array.isArray(given)) throw new Refusal(400, 'Request decode failed: checks: expected a list');
  const other = given.find((check) => check !== NODE_CHECK);
  if (other !== undefined) throw new Refusal(500, `Missing check '${String(other)}' registration`);
  return given.map(String);
}
