/** Reads everything that a transaction's operations need from the store at a single revision. */

import { prefixRange } from '../../../../client/kv/key.ts';
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import { get } from '../../../../client/kv/txn.ts';
import { byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import type { KeyValue, RequestOp, ResponseOp } from '../../../../core/wire/messages.ts';
import { packOps, unpackResponses } from '../access/transactions.ts';
import {
  type ConsulKvEntry,
  decodeEntry,
  delayKey,
  lockKey,
  NO_STATE,
  parseKeyState,
  sessionKey,
  stateKey,
} from './entry.ts';
import type { InvalidRecordHandler } from './invalid-records.ts';
import type { ConsulKvOperation, StoreView } from './operations.ts';
import { type ConsulSession, parseSession } from './session.ts';

interface KeyRecords {
  readonly value: KeyValue | undefined;
  readonly state: KeyValue | undefined;
  readonly isLocked: boolean;
  /** Whether `state` is unreadable. */
  readonly isDamaged: boolean;
  readonly delay: KeyValue | undefined;
}

const EMPTY_RECORDS: KeyRecords = {
  value: undefined,
  state: undefined,
  isLocked: false,
  isDamaged: false,
  delay: undefined,
};

export class ConsulKvSnapshot implements StoreView {
  readonly revision: number;
  readonly #records: ReadonlyMap<string, KeyRecords>;
  readonly #trees: ReadonlyMap<string, readonly (readonly [string, ConsulKvEntry])[]>;
  readonly #sessions: ReadonlyMap<string, ConsulSession | undefined>;

  constructor(
    revision: number,
    records: ReadonlyMap<string, KeyRecords>,
    trees: ReadonlyMap<string, readonly (readonly [string, ConsulKvEntry])[]>,
    sessions: ReadonlyMap<string, ConsulSession | undefined>,
  ) {
    this.revision = revision;
    this.#records = records;
    this.#trees = trees;
    this.#sessions = sessions;
  }

  getRecords(key: string): KeyRecords {
    return this.#records.get(key) ?? EMPTY_RECORDS;
  }

  entry(key: string): ConsulKvEntry | undefined {
    const { value, state } = this.getRecords(key);
    if (value !== undefined) return decodeEntry(value, state);
    for (const entries of this.#trees.values()) {
      const found = entries.find(([entryKey]) => entryKey === key);
      if (found !== undefined) return found[1];
    }
    return undefined;
  }

  listTree(prefix: string): readonly (readonly [string, ConsulKvEntry])[] {
    return this.#trees.get(prefix) ?? [];
  }

  isDelayed(key: string): boolean {
    const { delay, isLocked, isDamaged } = this.getRecords(key);
    // If the state is corrupt, the lock holder is unknown, so the lock cannot be acquired until the holder's session is
    // invalidated.
    return delay !== undefined || (isLocked && isDamaged);
  }

  session(id: string): ConsulSession | undefined {
    return this.#sessions.get(id);
  }

  /** Returns the keys that are still marked as locked although their session is gone. */
  findAbandonedLocks(): string[] {
    return [...this.#records].flatMap(([key, { state, isLocked, value }]) => {
      const held = decodeEntry(value ?? state, state)?.state.held;
      return held !== undefined && !isLocked ? [key] : [];
    });
  }
}

/** Returns undefined if there are too many operations for one request. */
export async function readSnapshot(
  client: KeyCalls,
  operations: readonly ConsulKvOperation[],
  onDamaged: InvalidRecordHandler,
): Promise<ConsulKvSnapshot | undefined> {
  const points = operations.filter(({ verb }) => !verb.endsWith('-tree'));
  const keys = [...new Set(points.map(({ key }) => key))];
  const trees = [...new Set(operations.filter(({ verb }) => verb === 'get-tree').map(({ key }) => key))];
  const ids = [...new Set(operations.filter(({ verb }) => verb === 'lock').map(({ session }) => session))];
  const reads: RequestOp[] = [
    ...keys.flatMap((key) => [get(key), get(stateKey(key)), get(lockKey(key)), get(delayKey(key))]),
    ...ids.map((id) => get(sessionKey(id))),
    ...trees.flatMap((prefix) => [get(prefixRange(prefix)), get(prefixRange(stateKey(prefix)))]),
  ];
  const success = packOps(reads);
  if (success === undefined) return undefined;
  const { header, responses } = await client.txn({ success });
  const found = unpackResponses(responses).map(extractKeyValues).values();
  const next = (): readonly KeyValue[] => found.next().value ?? [];
  const records = new Map(
    keys.map((key) => {
      const [[value], [state], locked, [delay]] = [next(), next(), next(), next()];
      // Reported here, because evaluating the snapshot has no side effects.
      const isDamaged = state !== undefined && parseKeyState(state, onDamaged) === NO_STATE;
      return [key, { value, state, isLocked: locked.length > 0, isDamaged, delay }];
    }),
  );
  const sessions = new Map(ids.map((id) => [id, parseSession(next()[0], onDamaged)]));
  const listed = new Map(trees.map((prefix) => [prefix, joinEntries(next(), next(), onDamaged)]));
  return new ConsulKvSnapshot(header!.revision, records, listed, sessions);
}

/** Joins the values with their states. */
export function joinEntries(
  values: readonly KeyValue[],
  states: readonly KeyValue[],
  onDamaged: InvalidRecordHandler,
): [key: string, ConsulKvEntry][] {
  const byKey = new Map(states.map((pair) => [byteStringToUtf8(pair.key), pair]));
  return values.map((pair) => {
    const key = byteStringToUtf8(pair.key);
    return [key, decodeEntry(pair, byKey.get(stateKey(key)), onDamaged)!];
  });
}

function extractKeyValues(response: ResponseOp): readonly KeyValue[] {
  return response.response_range?.kvs ?? [];
}
