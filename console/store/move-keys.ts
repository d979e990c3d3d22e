/** Bulk copy, rename, and delete. Each step applies only if its keys have not changed since they were read. */
import { t } from '../text/text.ts';
import type { Bytes } from './bytes.ts';
import type { GatewayCall } from './call-commands.ts';
import { type Pair, readAll, readKey, readPrefix } from './keys.ts';
import { ResponseError, rpc } from './session.ts';
import { buildDeleteOp, modRevisionEquals } from './txn-parts.ts';

/** Maximum number of keys that the console reads for a bulk operation. Use rosterctl for an entire store. */
export const KEYS_MAX = 10_000;
/** Keys per read request, and keys per transaction. A transaction is limited to 128 operations. */
const PAGE_SIZE = 500;
const BATCH_SIZE = 60;

/** A selected item: a single key, or all keys under a prefix. */
export interface SelectionItem {
  readonly at: Bytes;
  readonly isFolder: boolean;
}

/** Reads all selected keys, without duplicates. */
export async function readSelection(selection: readonly SelectionItem[]): Promise<readonly Pair[]> {
  const found = new Map<Bytes, Pair>();
  for (const { at, isFolder } of selection) {
    if (isFolder) {
      const { count } = await readPrefix(at, { count_only: true });
      if (found.size + count > KEYS_MAX)
        throw preconditionError(t('Selections are limited to {n} keys.', { n: KEYS_MAX }));
    }
    const pairs = isFolder ? (await readAll(at, PAGE_SIZE)).pairs : [(await readKey(at)).pair];
    for (const pair of pairs) if (pair !== undefined) found.set(pair.key, pair);
  }
  return [...found.values()];
}

export interface Move {
  readonly from: Pair;
  readonly to: Bytes;
  /** Revision of the existing key at the destination, or 0 if there is none. */
  readonly replaces: number;
}

/** `from` and `to` are the old and new key prefixes. */
export async function planMoves(pairs: readonly Pair[], from: Bytes, to: Bytes): Promise<readonly Move[]> {
  const targets = pairs.map(({ key }) => to + key.slice(from.length));
  const sources = new Set(pairs.map(({ key }) => key));
  if (to === from || targets.some((key) => sources.has(key))) {
    throw preconditionError(t('The destination overlaps the selected keys.'));
  }
  const moves: Move[] = [];
  for (let at = 0; at < pairs.length; at += BATCH_SIZE) {
    const part = targets.slice(at, at + BATCH_SIZE);
    const success = part.map((key) => ({ request_range: { key: btoa(key), keys_only: true } }));
    const { responses } = await rpc<{
      responses: readonly { response_range?: { kvs?: readonly { mod_revision?: string }[] } }[];
    }>('kv/txn', { success });
    for (const [i, key] of part.entries()) {
      const replaces = Number(responses[i]?.response_range?.kvs?.[0]?.mod_revision ?? 0);
      moves.push({ from: pairs[at + i]!, to: key, replaces });
    }
  }
  return moves;
}

/** If `isRename` is set, the source keys are deleted and the new keys inherit their leases. */
export function buildMoveCalls(moves: readonly Move[], isRename: boolean): readonly GatewayCall[] {
  return toBatches(moves).map((part) => ({
    path: 'kv/txn',
    request: {
      compare: part.flatMap(({ from, to, replaces }) => [
        modRevisionEquals(from.key, from.modRevision),
        modRevisionEquals(to, replaces),
      ]),
      success: part.flatMap(({ from, to }) => [
        { request_put: { key: btoa(to), value: btoa(from.value), lease: isRename ? from.lease : '0' } },
        ...(isRename ? [buildDeleteOp(from.key)] : []),
      ]),
    },
  }));
}

export function buildDeleteCalls(pairs: readonly Pair[]): readonly GatewayCall[] {
  return toBatches(pairs).map((part) => ({
    path: 'kv/txn',
    request: {
      compare: part.map(({ key, modRevision }) => modRevisionEquals(key, modRevision)),
      success: part.map(({ key }) => buildDeleteOp(key)),
    },
  }));
}

function toBatches<T>(all: readonly T[]): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(all.length / BATCH_SIZE) }, (_, i) =>
    all.slice(i * BATCH_SIZE, (i + 1) * BATCH_SIZE),
  );
}

/** Stops at the first step whose keys have changed. `reason` is recorded in the history. */
export async function runSteps(calls: readonly GatewayCall[], reason: string): Promise<void> {
  for (const [i, { path, request }] of calls.entries()) {
    const { succeeded } = await rpc<{ succeeded?: boolean }>(path, request, reason);
    if (succeeded === true) continue;
    throw preconditionError(
      i === 0
        ? t('A selected key was modified concurrently. No changes were made.')
        : t('A selected key was modified concurrently. The operation stopped after {n} keys.', { n: i * BATCH_SIZE }),
    );
  }
}

const preconditionError = (error: string) => new ResponseError(412, { error });
