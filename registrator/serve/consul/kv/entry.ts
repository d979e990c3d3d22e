/**
 * An entry in the Consul KV store. The value is stored as is under its own key, just as an etcd client would write it.
 * Flags and locks are stored separately, under `/_roster/consul/`:
 *
 * - `keys/KEY`: a {@link KeyState}, if the key has flags or has ever been locked.
 * - `locks/KEY`: exists while a session holds the lock, and expires with the session's lease.
 * - `delays/KEY`: exists during the lock delay, after a session ends without releasing the lock.
 * - `sessions/ID`: see sessions.ts.
 */
import { z } from 'zod';
import type { KeyValue } from '../../../../core/wire/messages.ts';
import { type InvalidRecordHandler, parseRecord } from './invalid-records.ts';

export const ROOT = '/_roster/consul';
export const LOCKS_ROOT = `${ROOT}/locks`;
export const STATES_ROOT = `${ROOT}/keys`;
export const SESSIONS_ROOT = `${ROOT}/sessions/`;

/** Consul's limit. Longer delays are accepted and capped. */
export const LOCK_DELAY_SECONDS_MAX = 60;

/** `key` is the value's store key, which starts with a slash. */
export const stateKey = (key: string): string => `${STATES_ROOT}${key}`;
export const lockKey = (key: string): string => `${LOCKS_ROOT}${key}`;
export const delayKey = (key: string): string => `${ROOT}/delays${key}`;
export const sessionKey = (id: string): string => `${SESSIONS_ROOT}${id}`;

/** Schema for a decimal integer string in the range [`min`, `limit`). */
const digits = (min: bigint, limit: bigint) =>
  z.string().refine((text) => /^(?:0|-?[1-9]\d{0,19})$/.test(text) && BigInt(text) >= min && BigInt(text) < limit);

const heldLockSchema = z.object({
  session: z.string(),
  /** The agent that created the session. It is first in line to release the lock when the session ends. */
  node: z.string(),
  /** The session's lease ID, in decimal. */
  lease: digits(-(2n ** 63n), 2n ** 63n),
  /** How long the lock stays unavailable after the session ends. */
  delaySeconds: z
    .number()
    .nonnegative()
    .transform((seconds) => Math.min(Math.ceil(seconds), LOCK_DELAY_SECONDS_MAX)),
  /** Whether the key is deleted with the session. */
  deletes: z.boolean(),
});
/** A lock held on a key. */
export type SessionLock = z.infer<typeof heldLockSchema>;

const state = z.object({
  /** An unsigned 64-bit integer, in decimal. */
  flags: digits(0n, 2n ** 64n).default('0'),
  /** The number of times that the lock has been acquired. */
  lockIndex: z.int().nonnegative().default(0),
  held: heldLockSchema.optional(),
});
export type KeyState = z.infer<typeof state>;

export const NO_STATE: KeyState = { flags: '0', lockIndex: 0 };

export interface ConsulKvEntry {
  readonly value: Uint8Array;
  readonly state: KeyState;
  /**
   * The store revisions at which the key was created and last modified. Undefined if set by the current transaction.
   */
  readonly created: number | undefined;
  readonly modified: number | undefined;
}

/** Other applications can write to state keys, so an invalid state is treated as missing. */
export function parseKeyState(pair: KeyValue | undefined, onDamaged?: InvalidRecordHandler): KeyState {
  return (pair && parseRecord(pair, state, onDamaged)) ?? NO_STATE;
}

/** Returns undefined for the default state (no flags, never locked), which is not stored. */
export function encodeKeyState({ flags, lockIndex, held: lock }: KeyState): string | undefined {
  if (flags === '0' && lockIndex === 0 && lock === undefined) return undefined;
  return JSON.stringify({ flags, lockIndex, held: lock });
}

/** Ignores a state older than its key. Such a state belongs to a previous key that an etcd client deleted. */
export function decodeEntry(
  value: KeyValue | undefined,
  state: KeyValue | undefined,
  onDamaged?: InvalidRecordHandler,
): ConsulKvEntry | undefined {
  if (value === undefined) return undefined;
  const isOwn = state !== undefined && state.mod_revision >= value.create_revision;
  return {
    value: value.value,
    state: isOwn ? parseKeyState(state, onDamaged) : NO_STATE,
    created: value.create_revision,
    modified: value.mod_revision,
  };
}
