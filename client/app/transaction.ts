/**
 * Transactions: conditions on keys, and what to do if all of them hold or not, in one atomic step. Their parts are made
 * with `key(...)` and `prefix(...)`.
 */
import type { Compare, RequestOp, ResponseOp } from '../../core/wire/messages.ts';
import type { CallOptions } from '../kv/api.ts';
import { checkCallNames, namesCheck, wrong } from '../kv/call-options.ts';
import { keyBytes, prefixRange, valueBytes } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { type LeaseReference, leaseId } from '../kv/lease-reference.ts';
import { absent, del, get, hasValue, present, put, unchanged } from '../kv/txn.ts';
import { type Entry, entryOf } from './entry.ts';

/** Something that must be true of the store. */
export interface Condition {
  readonly compare: Compare;
}

/** Something that a transaction does, with a result of its own. */
export interface Operation<Result> {
  readonly request: RequestOp;
  readonly resultOf: (response: ResponseOp) => Result;
}

type Operations = readonly Operation<unknown>[];
/** The results of operations, in their order. */
export type Results<Ops extends Operations> = {
  readonly [Index in keyof Ops]: Ops[Index] extends Operation<infer Result> ? Result : never;
};

export interface Transaction<Do extends Operations, Else extends Operations> {
  /** All of these must hold. Without any, `do` is done. */
  readonly if?: readonly Condition[];
  readonly do?: Do;
  readonly else?: Else;
}

export type TransactionResult<Do extends Operations, Else extends Operations> =
  | { readonly succeeded: true; readonly revision: number; readonly results: Results<Do> }
  | { readonly succeeded: false; readonly revision: number; readonly results: Results<Else> };

const checkParts = namesCheck<Transaction<Operations, Operations>>(
  { if: 'data', do: 'data', else: 'data' },
  {
    if: ['compare', 'conditions', 'when'],
    do: ['then', 'success', 'operations', 'ops'],
    else: ['failure', 'otherwise'],
  },
);
const checkPut = namesCheck<{ lease?: LeaseReference }>({ lease: 'data' }, { lease: ['ttl'] });

type Range = ReturnType<typeof prefixRange>;

/** Conditions and operations on one key. */
export class KeyParts {
  readonly #range: Range;

  constructor(name: string) {
    this.#range = { key: keyBytes(name), range_end: '' };
  }

  exists(): Condition {
    return { compare: present(this.#range) };
  }

  isMissing(): Condition {
    return { compare: absent(this.#range) };
  }

  /** The key exists and has this value. */
  is(value: string | Uint8Array): Condition {
    return { compare: hasValue(this.#range, valueBytes(value)) };
  }

  /** The key was last written at this revision, so nobody has changed it since it was read. */
  isAtRevision(revision: number): Condition {
    return { compare: unchanged(this.#range, revision) };
  }

  get(): Operation<string | undefined> {
    return { request: get(this.#range), resultOf: (response) => entriesOf(response)[0]?.value };
  }

  entry(): Operation<Entry | undefined> {
    return { request: get(this.#range), resultOf: (response) => entriesOf(response)[0] };
  }

  put(value: string | Uint8Array, options: { lease?: LeaseReference } = {}): Operation<undefined> {
    checkPut('key().put', options);
    return { request: put(this.#range, valueBytes(value), leaseId(options.lease)), resultOf: () => undefined };
  }

  /** Its result is the number of deleted keys: 0 or 1. */
  delete(): Operation<number> {
    return deletionOf(this.#range);
  }
}

/** Conditions and operations on all keys under a prefix. */
export class PrefixParts {
  readonly #range: Range;

  constructor(name: string) {
    this.#range = prefixRange(name);
  }

  isEmpty(): Condition {
    return { compare: absent(this.#range) };
  }

  list(): Operation<Entry[]> {
    return { request: get(this.#range), resultOf: entriesOf };
  }

  /** Its result is the number of deleted keys. */
  delete(): Operation<number> {
    return deletionOf(this.#range);
  }
}

/** Conditions and operations on the key `name`, for `transaction`. */
export const key = (name: string): KeyParts => new KeyParts(name);
/** Conditions and operations on all keys that begin with `name`, for `transaction`. */
export const prefix = (name: string): PrefixParts => new PrefixParts(name);

export async function runTransaction<Do extends Operations, Else extends Operations>(
  client: KeyCalls,
  transaction: Transaction<Do, Else>,
  options?: CallOptions,
): Promise<TransactionResult<Do, Else>> {
  if (typeof transaction !== 'object' || transaction === null) {
    throw wrong('transaction', 'an object with "if", "do" and "else" properties', transaction);
  }
  checkParts('transaction', transaction);
  checkCallNames('transaction', options);
  const conditions = listed('if', 'compare', transaction.if).map(({ compare }) => compare);
  const [success, failure] = [listed('do', 'request', transaction.do), listed('else', 'request', transaction.else)];
  const requests = (operations: Operations) => operations.map(({ request }) => request);
  const response = await client.txn(
    { compare: conditions, success: requests(success), failure: requests(failure) },
    options,
  );
  const { succeeded, header, responses } = response;
  const results = (succeeded ? success : failure).map(({ resultOf }, index) => resultOf(responses[index]!));
  return { succeeded, revision: header!.revision, results } as TransactionResult<Do, Else>;
}

function entriesOf(response: ResponseOp): Entry[] {
  return response.response_range!.kvs.map(entryOf);
}

function deletionOf(range: Range): Operation<number> {
  return {
    request: del(range),
    resultOf: (response) => response.response_delete_range!.deleted,
  };
}

const EXAMPLES = { compare: "a condition like key('a').exists()", request: "an operation like key('a').put('1')" };

function listed<Part extends object>(
  name: string,
  content: keyof typeof EXAMPLES,
  parts: readonly Part[] | undefined,
): readonly Part[] {
  if (parts === undefined) return [];
  if (!Array.isArray(parts)) throw wrong(name, 'an array', parts);
  for (const [index, part] of parts.entries()) {
    if (typeof part?.[content] !== 'object') throw wrong(`${name}[${index}]`, EXAMPLES[content], part);
  }
  return parts;
}
