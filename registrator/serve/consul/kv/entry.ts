/**
 * A key of Consul's KV store and what Consul knows of it. The value lies at a key of its own, as plain as etcd's clients
 * write it. Flags and locks lie beside it, below `/_roster/consul/`:
 *
 * - `keys/KEY`: a {@link KeyState}, if the key has flags or was ever locked;
 * - `locks/KEY`: exists while a session holds the lock, and ends with the lease of the session;
 * - `delays/KEY`: exists while nobody may take the lock, because its last session has ended without releasing it;
 * - `sessions/ID`: see sessions.ts.
 */
import { z } from 'zod';
import type { KeyValue } from '../../../../core/wire/messages.ts';
import { type OnDamaged, parseRecord } from './damaged.ts';

export const ROOT = '/_roster/consul';
export const LOCKS_ROOT = `${ROOT}/locks`;
export const STATES_ROOT = `${ROOT}/keys`;
export const SESSIONS_ROOT = `${ROOT}/sessions/`;

/** Consul's limit. Longer delays are accepted and capped. */
export const LOCK_DELAY_SECONDS_MAX = 60;

/** `key` begins with a slash: it is the key of the value. */
export const stateKey = (key: string): string => `${STATES_ROOT}${key}`;
export const lockKey = (key: string): string => `${LOCKS_ROOT}${key}`;
export const delayKey = (key: string): string => `${ROOT}/delays${key}`;
export const sessionKey = (id: string): string => `${SESSIONS_ROOT}${id}`;

/** An integer in decimal digits, at least `min` and less than `limit`. */
const digits = (min: bigint, limit: bigint) =>
  z.string().refine((text) => /^(?:0|-?[1-9]\d{0,19})$/.test(text) && BigInt(text) >= min && BigInt(text) < limit);

const held = z.object({
  session: z.string(),
  /** The agent that made the session. It is the first to end the lock after the session. */
  node: z.string(),
  /** The lease of the session, in decimal digits. */
  lease: digits(-(2n ** 63n), 2n ** 63n),
  /** For how long nobody may take the lock after the session has ended. */
  delaySeconds: z
    .number()
    .nonnegative()
    .transform((seconds) => Math.min(Math.ceil(seconds), LOCK_DELAY_SECONDS_MAX)),
  /** Whether the key is deleted with the session. */
  deletes: z.boolean(),
});
/** The lock of a key. */
export type Held = z.infer<typeof held>;

const state = z.object({
  /** 64 bits, in decimal digits. */
  flags: digits(0n, 2n ** 64n).default('0'),
  /** How often the lock has changed hands. */
  lockIndex: z.int().nonnegative().default(0),
  held: held.optional(),
});
export type KeyState = z.infer<typeof state>;

export const NO_STATE: KeyState = { flags: '0', lockIndex: 0 };

export interface Entry {
  readonly value: Uint8Array;
  readonly state: KeyState;
  /** The revisions of the store that created and last changed the key; undefined for those of a running transaction. */
  readonly created: number | undefined;
  readonly modified: number | undefined;
}

/** Other programs may write to the key of a state. What cannot be read counts as missing. */
export function readState(pair: KeyValue | undefined, onDamaged?: OnDamaged): KeyState {
  return (pair && parseRecord(pair, state, onDamaged)) ?? NO_STATE;
}

/** Returns undefined for the state of a key without flags that was never locked, which is not stored. */
export function stateText({ flags, lockIndex, held: lock }: KeyState): string | undefined {
  if (flags === '0' && lockIndex === 0 && lock === undefined) return undefined;
  return JSON.stringify({ flags, lockIndex, held: lock });
}

/** A state that is older than its key belongs to an earlier key: an etcd client has deleted that one. */
export function entryOf(
  value: KeyValue | undefined,
  state: KeyValue | undefined,
  onDamaged?: OnDamaged,
): Entry | undefined {
  if (value === undefined) return undefined;
  const isOwn = state !== undefined && state.mod_revision >= value.create_revision;
  return {
    value: value.value,
    state: isOwn ? readState(state, onDamaged) : NO_STATE,
    created: value.create_revision,
    modified: value.mod_revision,
  };
}
