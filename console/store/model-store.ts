/** The model's store interface over the console's API. */
import type { Condition, ListOptions, Lookup, Store, Transaction, Write } from '../../model/store.ts';
import { type Bytes, prefixEnd } from './bytes.ts';
import { type Pair, pairOf, readAll, type WirePair } from './keys.ts';
import { rpc, StoreError } from './session.ts';
import { deletion } from './txn-parts.ts';

/** Pairs per request. */
const PAGE = 500;

interface WireTxn {
  readonly header: { readonly revision: string };
  readonly succeeded?: boolean;
  readonly responses?: readonly { readonly response_range?: { readonly kvs?: readonly WirePair[] } }[];
}

export class ConsoleStore implements Store {
  readonly #reason: string;

  /** `reason` is recorded in the history of each commit. */
  constructor(reason = '') {
    this.#reason = reason;
  }

  async get(keys: readonly Bytes[], revision = 0): Promise<Lookup> {
    const success = keys.map((key) => ({ request_range: { key: btoa(key), revision: String(revision) } }));
    const { header, responses = [] } = await rpc<WireTxn>('kv/txn', { success });
    const entries = responses.map(({ response_range: range }) => range?.kvs?.map(pairOf)[0]);
    return { entries, revision: Number(header.revision) };
  }

  async *list(prefix: Bytes, { revision = 0, keysOnly = false }: ListOptions = {}): AsyncGenerator<readonly Pair[]> {
    yield (await readAll(prefix, PAGE, { at: revision, keysOnly })).pairs;
  }

  async commit({ conditions, writes }: Transaction): Promise<boolean> {
    const request = { compare: conditions.map(toCompare), success: writes.map(toOperation) };
    return (await rpc<WireTxn>('kv/txn', request, this.#reason)).succeeded === true;
  }

  async validate(writes: readonly Write[]): Promise<void> {
    // The store checks both branches, and without conditions this one never runs.
    await rpc('kv/txn', { failure: writes.map(toOperation) });
  }

  isPermissionDenied(error: unknown): error is Error {
    return error instanceof StoreError && error.status === 403;
  }
}

function toCompare({ key, isPrefix, operator, modRevision }: Condition): object {
  return {
    key: btoa(key),
    ...(isPrefix && { range_end: btoa(prefixEnd(key)) }),
    target: 'MOD',
    result: operator === 'equals' ? 'EQUAL' : 'LESS',
    mod_revision: String(modRevision),
  };
}

function toOperation({ key, value, lease = 0n }: Write): object {
  if (value === undefined) return deletion(key);
  const leasing = lease === 'keep' ? { ignore_lease: true } : { lease: String(lease) };
  return { request_put: { key: btoa(key), value: btoa(value), ...leasing } };
}
