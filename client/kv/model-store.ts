/** Implements the model's `Store` interface on top of a client. */

import { RosterError } from '../../core/errors.ts';
import { type ByteString, fromByteString, toByteString } from '../../core/util/bytes.ts';
import type { Compare, KeyValue, RequestOp, TxnResponse } from '../../core/wire/messages.ts';
import { nestWrites } from '../../model/nested-writes.ts';
import type {
  LookupResult,
  RevisionCondition,
  Store,
  StoreEntry,
  StoreListOptions,
  StoreTransaction,
  Write,
} from '../../model/store.ts';
import type { CallOptions, EtcdClient } from './api.ts';
import { annotateDenial, isDenial, rethrowWithDeniedRange } from './denial.ts';
import { prefixRange } from './key.ts';
import { readPages } from './pages.ts';
import { del, get, nested, put, unchanged, unchangedSince } from './txn.ts';

type Client = Pick<EtcdClient, 'range' | 'txn'>;

export class ClientStore implements Store {
  readonly #client: Client;
  readonly #callOptions: CallOptions;

  constructor(client: Client, callOptions: CallOptions = {}) {
    this.#client = client;
    this.#callOptions = callOptions;
  }

  async get(keys: readonly ByteString[], revision = 0): Promise<LookupResult> {
    const success = keys.map((key) => get({ key }, { revision }));
    const { header, responses } = await this.#txn({ success });
    const entries = responses.map(({ response_range }) => response_range?.kvs.map(toEntry)[0]);
    return { entries, revision: header?.revision ?? 0 };
  }

  async *list(prefix: ByteString, options: StoreListOptions = {}): AsyncGenerator<StoreEntry[], void> {
    const range = prefixRange(fromByteString(prefix));
    try {
      for await (const { kvs } of readPages(this.#client, range, { ...options, ...this.#callOptions }))
        yield kvs.map(toEntry);
    } catch (error) {
      throw isDenial(error) ? annotateDenial(error, 'read', range) : error;
    }
  }

  async commit({ conditions, writes }: StoreTransaction): Promise<boolean> {
    const request = { compare: conditions.map(toCompare), success: toOperations(writes, conditions.length) };
    try {
      return (await this.#txn(request)).succeeded;
    } catch (error) {
      if (error instanceof RosterError && error.code === 'KeyNotFound') return false;
      throw error;
    }
  }

  async validate(writes: readonly Write[]): Promise<void> {
    // The store validates both branches, but with no conditions the failure branch never runs.
    await this.#txn({ failure: toOperations(writes, 0) });
  }

  isPermissionDenied(error: unknown): error is Error {
    return isDenial(error);
  }

  #txn(request: { compare?: Compare[]; success?: RequestOp[]; failure?: RequestOp[] }): Promise<TxnResponse> {
    const { success = [], failure = [] } = request;
    return this.#client
      .txn(request, this.#callOptions)
      .catch((error: unknown) =>
        rethrowWithDeniedRange(error, this.#client, [...success, ...failure], this.#callOptions),
      );
  }
}

export function toEntry({ key, value, create_revision, mod_revision, lease, version }: KeyValue): StoreEntry {
  const revisions = { createRevision: create_revision, modRevision: mod_revision };
  return { key, value: toByteString(value), ...revisions, leaseId: lease, version };
}

function toCompare({ key, isPrefix, operator, modRevision }: RevisionCondition): Compare {
  const target = isPrefix ? prefixRange(fromByteString(key)) : { key };
  return operator === 'equals' ? unchanged(target, modRevision) : unchangedSince(target, modRevision - 1);
}

function toOperations(writes: readonly Write[], conditions: number): RequestOp[] {
  return nestWrites(writes.map(toOperation), conditions, nested);
}

function toOperation({ key, value, lease = 0n }: Write): RequestOp {
  if (value === undefined) return del({ key });
  const bytes = fromByteString(value);
  return lease === 'keep' ? put({ key }, bytes, 0n, { ignore_lease: true }) : put({ key }, bytes, lease);
}
