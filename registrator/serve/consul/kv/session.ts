/** Consul sessions, which can hold locks: request parsing, the stored format and the JSON representation. */
import { z } from 'zod';
import { byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import type { KeyValue } from '../../../../core/wire/messages.ts';
import { parseGoDuration } from '../../../../lib/flags/duration.ts';
import { normalizeFieldNames } from '../../../definitions/consul/schema.ts';
import { RequestError } from '../../../request-error.ts';
import { rejectOtherTenantFields } from '../protocol/tenancy.ts';
import { LOCK_DELAY_SECONDS_MAX, sessionKey } from './entry.ts';
import { type InvalidRecordHandler, parseRecord } from './invalid-records.ts';

const NS_PER_MS = 1e6;
const TTL_MS_MIN = 10_000;
const TTL_MS_MAX = 24 * 3_600_000;
const LOCK_DELAY_NS = 15e9;
const LOCK_DELAY_NS_MAX = LOCK_DELAY_SECONDS_MAX * 1e9;
/** Consul interprets smaller numbers as seconds. */
const NANOSECONDS_MIN = 1_000;
/** The agent's liveness check, on which sessions depend by default. */
const NODE_CHECK = 'serfHealth';
/** Maximum length of each list of checks. */
const CHECKS_MAX = 64;

const checkIds = z.array(z.string()).max(CHECKS_MAX).nullish();
const serviceCheck = z.preprocess(normalizeFieldNames, z.object({ id: z.string() }));
const requestedChecks = z.object({
  checks: checkIds,
  nodechecks: checkIds,
  servicechecks: z.array(serviceCheck).max(CHECKS_MAX).nullish(),
});

const storedSession = z.object({
  id: z.string(),
  name: z.string(),
  node: z.string(),
  lockDelayNs: z.number().nonnegative().transform(capLockDelay),
  behavior: z.enum(['release', 'delete']),
  /** A Go duration, or empty if the session lives as long as its agent. */
  ttl: z.string().refine((ttl) => ttl === '' || parseGoDuration(ttl) !== undefined),
  /** A zero TTL, as the client wrote it. `ttl` is then empty, which makes the agent renew the session. */
  zeroTtl: z.string().optional(),
  /** Consul's `NodeChecks` field. */
  checks: z.array(z.string()),
  serviceChecks: z.array(z.string()).optional(),
  /** Consul's `Checks` field, which Consul 1.7 split into the two lists above. */
  legacyChecks: z.array(z.string()).optional(),
  /** The caller that created the session, or empty if anonymous. If absent, no caller counts as the creator. */
  owner: z.string().optional(),
});
export type NewSession = z.infer<typeof storedSession>;

export interface ConsulSession extends NewSession {
  readonly lease: bigint;
  readonly created: number;
}

/** Returns undefined if the key is missing or does not contain a valid session. */
export function parseSession(pair: KeyValue | undefined, onDamaged: InvalidRecordHandler): ConsulSession | undefined {
  const session = pair && parseRecord(pair, storedSession, onDamaged);
  if (pair === undefined || session === undefined) return undefined;
  if (pair.lease === 0n) onDamaged(pair, 'the session has no lease');
  else if (sessionKey(session.id) !== byteStringToUtf8(pair.key))
    onDamaged(pair, 'the session ID does not match the key');
  else return { ...session, lease: pair.lease, created: pair.create_revision };
  return undefined;
}

/**
 * Parses a request to create a session on this node. Ignores unknown fields, as Consul does.
 * @throws RequestError if the request is invalid
 */
export function parseSessionRequest(body: unknown, id: string, node: string): NewSession {
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw new RequestError(400, 'Request decode failed: expected a JSON object');
  }
  const fields = normalizeFieldNames(body) as Record<string, unknown>;
  rejectOtherTenantFields(fields, fields.servicechecks);
  const text = (name: string): string => {
    const value = fields[name] ?? '';
    if (typeof value === 'string') return value;
    throw new RequestError(400, `Request decode failed: ${name}: expected a string`);
  };
  const behavior = text('behavior') || 'release';
  if (behavior !== 'release' && behavior !== 'delete') {
    throw new RequestError(500, `Invalid Behavior setting '${behavior}'`);
  }
  if (![node.toLowerCase(), ''].includes(text('node').toLowerCase())) {
    throw new RequestError(500, 'Missing node registration');
  }
  return {
    id,
    name: text('name'),
    node,
    lockDelayNs: capLockDelay(parseLockDelayNs(fields.lockdelay)),
    behavior,
    ...parseTtl(text('ttl')),
    ...parseChecks(fields),
  };
}

/** Returns the session's TTL in milliseconds, or undefined if it has none. */
export function getTtlMs({ ttl }: Pick<NewSession, 'ttl'>): number | undefined {
  return ttl === '' ? undefined : parseGoDuration(ttl);
}

/** Lists the checks that the session's agent must watch. */
export function listLocalCheckIds({ checks, serviceChecks = [], legacyChecks = [] }: NewSession): string[] {
  return [...legacyChecks, ...checks, ...serviceChecks].filter((id) => id !== NODE_CHECK);
}

export function toSessionView(session: ConsulSession): object {
  const { id, name, node, lockDelayNs, behavior, ttl, zeroTtl, checks, serviceChecks, legacyChecks, created } = session;
  return {
    ID: id,
    Name: name,
    Node: node,
    LockDelay: lockDelayNs,
    Behavior: behavior,
    TTL: zeroTtl ?? ttl,
    NodeChecks: checks,
    ServiceChecks: serviceChecks?.map((check) => ({ ID: check, Namespace: '' })) ?? null,
    Checks: legacyChecks,
    CreateIndex: created,
    ModifyIndex: created,
  };
}

function parseTtl(ttl: string): Pick<NewSession, 'ttl' | 'zeroTtl'> {
  if (ttl === '') return { ttl };
  const ms = parseGoDuration(ttl);
  if (ms === undefined) throw new RequestError(500, `Session TTL '${ttl}' invalid: time: invalid duration ${ttl}`);
  if (ms === 0) return { ttl: '', zeroTtl: ttl };
  if (ms >= TTL_MS_MIN && ms <= TTL_MS_MAX) return { ttl };
  throw new RequestError(500, `Invalid Session TTL '${ms * NS_PER_MS}', must be between [10s=24h0m0s]`);
}

function capLockDelay(ns: number): number {
  return Math.min(Math.round(ns), LOCK_DELAY_NS_MAX);
}

function parseLockDelayNs(value: unknown): number {
  if (value === undefined || value === null) return LOCK_DELAY_NS;
  if (typeof value === 'number' && value >= 0) return value < NANOSECONDS_MIN ? value * 1e9 : value;
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  const ms = parseGoDuration(text);
  if (ms === undefined) throw new RequestError(400, `Request decode failed: time: invalid duration ${text}`);
  return ms * NS_PER_MS;
}

function parseChecks(fields: object): Pick<NewSession, 'checks' | 'serviceChecks' | 'legacyChecks'> {
  const { data, error } = requestedChecks.safeParse(fields);
  if (error !== undefined) {
    const { path, message } = error.issues[0]!;
    throw new RequestError(400, `Request decode failed: ${path.join('.')}: ${message}`);
  }
  const { checks, nodechecks, servicechecks } = data;
  return {
    checks: nodechecks ?? (checks?.length === 0 ? [] : [NODE_CHECK]),
    serviceChecks: servicechecks?.map(({ id }) => id),
    legacyChecks: checks?.some((id) => id !== NODE_CHECK) ? checks : undefined,
  };
}
