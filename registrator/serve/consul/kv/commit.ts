/** Converts evaluated operations into a store transaction that fails if the keys have changed since they were read. */
import { prefixRange } from '../../../../client/kv/key.ts';
import { absent, created, del, put, unchanged, unchangedSince } from '../../../../client/kv/txn.ts';
import type { Compare, RequestOp } from '../../../../core/wire/messages.ts';
import { deleteTree } from '../access/transactions.ts';
import {
  type ConsulKvEntry,
  delayKey,
  encodeKeyState,
  lockKey,
  parseKeyState,
  STATES_ROOT,
  sessionKey,
  stateKey,
} from './entry.ts';
import type { PendingKvState } from './operations.ts';
import type { ConsulKvSnapshot } from './snapshot.ts';

/**
 * Above this many keys, a single range comparison covers all their states, because etcd limits the number of
 * comparisons.
 */
const PER_KEY_COMPARES_MAX = 20;

export interface Commit {
  readonly compare: readonly Compare[];
  readonly writes: readonly RequestOp[];
}

export function buildCommit(draft: PendingKvState, snapshot: ConsulKvSnapshot): Commit {
  const { changedEntries, cleared } = draft;
  const writes: RequestOp[] = [];
  const written = { values: new Set<string>(), others: new Set<string>() };
  const write = (key: string, value: Uint8Array | string, lease: string | undefined): void => {
    writes.push(put(key, typeof value === 'string' ? Buffer.from(value) : value, BigInt(lease ?? 0)));
    written.others.add(key);
  };
  const remove = (key: string): void => {
    if (!cleared.some((prefix) => [prefix, stateKey(prefix), lockKey(prefix)].some((root) => key.startsWith(root)))) {
      writes.push(del(key));
    }
  };
  for (const [key, entry] of changedEntries) {
    const { value, state, isLocked } = snapshot.getRecords(key);
    const held = entry?.state.held;
    if (entry !== undefined) write(key, entry.value, held?.deletes ? held.lease : undefined);
    else if (value !== undefined) remove(key);
    const text = entry === undefined ? undefined : encodeKeyState(entry.state);
    if (text !== undefined) write(stateKey(key), text, undefined);
    else if (state !== undefined) remove(stateKey(key));
    if (held !== undefined) write(lockKey(key), held.session, held.lease);
    else if (isLocked) remove(lockKey(key));
  }
  for (const prefix of new Set(cleared)) {
    if (cleared.some((other) => other !== prefix && prefix.startsWith(other))) continue;
    for (const root of [prefix, stateKey(prefix), lockKey(prefix)]) {
      writes.push(
        ...deleteTree(
          root,
          [...written.others].filter((key) => key.startsWith(root)),
        ),
      );
    }
  }
  return { compare: buildConditions(draft, snapshot), writes };
}

function buildConditions({ changedEntries, readSet }: PendingKvState, snapshot: ConsulKvSnapshot): Compare[] {
  const compare: Compare[] = [];
  const keys = new Set([...changedEntries.keys(), ...readSet.keys]);
  /** A range comparison does not detect deletions, which matter if the state holds a lock or a result depends on it. */
  const needsOwnCompare = (key: string): boolean => {
    const { state } = snapshot.getRecords(key);
    return state !== undefined && (readSet.keys.has(key) || parseKeyState(state).held !== undefined);
  };
  const usesRangeCompare = [...keys].filter((key) => !needsOwnCompare(key)).length > PER_KEY_COMPARES_MAX;
  if (usesRangeCompare) compare.push(unchangedSince(prefixRange(STATES_ROOT), snapshot.revision));
  for (const key of keys) {
    const { value, state } = snapshot.getRecords(key);
    if (needsOwnCompare(key) || !usesRangeCompare) compare.push(unchanged(stateKey(key), state?.mod_revision ?? 0));
    if (readSet.keys.has(key)) compare.push(unchanged(key, value?.mod_revision ?? 0));
    const { held } = changedEntries.get(key)?.state ?? {};
    if (held !== undefined && !snapshot.getRecords(key).isLocked) compare.push(absent(delayKey(key)));
  }
  for (const id of readSet.sessions) compare.push(created(sessionKey(id), snapshot.session(id)!.created));
  for (const prefix of readSet.trees) {
    compare.push(
      unchangedSince(prefixRange(prefix), snapshot.revision),
      unchangedSince(prefixRange(stateKey(prefix)), snapshot.revision),
    );
    for (const [key, entry] of snapshot.listTree(prefix)) compare.push(created(key, getCreateRevision(entry)));
  }
  return compare;
}

const getCreateRevision = ({ created: revision }: ConsulKvEntry): number => revision!;
