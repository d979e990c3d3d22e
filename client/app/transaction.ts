/**
 * Atomic transactions: a set of conditions on keys, with operations to run on success and on failure. Build conditions
 * and operations with `key(...)` and `prefix(...)`.
 */
import type { Compare, RequestOp, ResponseOp } from '../../core/wire/messages.ts';
import type { CallOptions } from '../kv/api.ts';
import { checkCallOptionNames, createOptionNameCheck, invalidOption } from '../kv/call-options.ts';
import { encodeValue, keyBytes, prefixRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { type LeaseReference, toLeaseId } from '../kv/lease-reference.ts';
import { absent, del, get, hasValue, present, put, unchanged } from '../kv/txn.ts';
import { type Entry, toEntry } from './entry.ts';

/** A precondition on the store's state. */
export interface Condition {
  /** The underlying etcd comparison. */
  readonly compare: Compare;
}

/** An operation in a transaction, with its own typed result. */
export interface Operation<Result> {
  /** The underlying etcd operation. */
  readonly request: RequestOp;
  /** Extracts the typed result from etcd's response. */
  readonly resultOf: (response: ResponseOp) => Result;
}

/** The steps of one branch of a transaction, in order. */
type Operations = readonly Operation<unknown>[];
/** The results of the operations, in order. */
export type Results<Ops extends Operations> = {
  readonly [Index in keyof Ops]: Ops[Index] extends Operation<infer Result> ? Result : never;
};

/** The conditions and the two branches that `RosterClient.transaction` applies atomically. */
export interface Transaction<Do extends Operations, Else extends Operations> {
  /** All conditions must hold for `do` to run. With no conditions, `do` always runs. */
  readonly if?: readonly Condition[];
  /** The operations to run if all conditions hold. */
  readonly do?: Do;
  /** The operations to run if any condition fails. */
  readonly else?: Else;
}

/** Whether the conditions held, the store revision, and the results of the branch that ran. */
export type TransactionResult<Do extends Operations, Else extends Operations> =
  | { readonly succeeded: true; readonly revision: number; readonly results: Results<Do> }
  | { readonly succeeded: false; readonly revision: number; readonly results: Results<Else> };

const checkTransactionFields = createOptionNameCheck<Transaction<Operations, Operations>>(
  { if: 'data', do: 'data', else: 'data' },
  {
    if: ['compare', 'conditions', 'when'],
    do: ['then', 'success', 'operations', 'ops'],
    else: ['failure', 'otherwise'],
  },
);
const checkPutOptions = createOptionNameCheck<{ lease?: LeaseReference }>({ lease: 'data' }, { lease: ['ttl'] });

type Range = ReturnType<typeof prefixRange>;

/** Builds conditions and operations for a single key. */
export class KeyTxnBuilder {
  readonly #range: Range;

  constructor(name: string) {
    this.#range = { key: keyBytes(name), range_end: '' };
  }

  /** Holds if the key is present, with any value. */
  exists(): Condition {
    return { compare: present(this.#range) };
  }

  /** Holds if the key does not exist. */
  isMissing(): Condition {
    return { compare: absent(this.#range) };
  }

  /** Holds if the key exists and has this value. */
  is(value: string | Uint8Array): Condition {
    return { compare: hasValue(this.#range, encodeValue(value)) };
  }

  /** Holds if the key was last written at this revision, meaning that it has not changed since it was read. */
  isAtRevision(revision: number): Condition {
    return { compare: unchanged(this.#range, revision) };
  }

  /** Reads the value as a string. The result is `undefined` if the key does not exist. */
  get(): Operation<string | undefined> {
    return { request: get(this.#range), resultOf: (response) => extractEntries(response)[0]?.value };
  }

  /** Reads the value along with its revisions and lease. */
  entry(): Operation<Entry | undefined> {
    return { request: get(this.#range), resultOf: (response) => extractEntries(response)[0] };
  }

  /** Writes the key, optionally attached to a lease. */
  put(value: string | Uint8Array, options: { lease?: LeaseReference } = {}): Operation<undefined> {
    checkPutOptions('key().put', options);
    return { request: put(this.#range, encodeValue(value), toLeaseId(options.lease)), resultOf: () => undefined };
  }

  /** Deletes the key. The result is the number of deleted keys: 0 or 1. */
  delete(): Operation<number> {
    return createDeleteOperation(this.#range);
  }
}

/** Builds conditions and operations for all keys under a prefix. */
export class PrefixTxnBuilder {
  readonly #range: Range;

  constructor(name: string) {
    this.#range = prefixRange(name);
  }

  /** Holds if no key exists under the prefix. */
  isEmpty(): Condition {
    return { compare: absent(this.#range) };
  }

  /** Reads all entries under the prefix, in key order. */
  list(): Operation<Entry[]> {
    return { request: get(this.#range), resultOf: extractEntries };
  }

  /** Deletes all keys under the prefix. The result is the number of deleted keys. */
  delete(): Operation<number> {
    return createDeleteOperation(this.#range);
  }
}

/** Builds `transaction` conditions and operations for the key `name`. */
export const key = (name: string): KeyTxnBuilder => new KeyTxnBuilder(name);
/** Builds `transaction` conditions and operations for all keys under the prefix `name`. */
export const prefix = (name: string): PrefixTxnBuilder => new PrefixTxnBuilder(name);

export async function runTransaction<Do extends Operations, Else extends Operations>(
  client: KeyCalls,
  transaction: Transaction<Do, Else>,
  options?: CallOptions,
): Promise<TransactionResult<Do, Else>> {
  if (typeof transaction !== 'object' || transaction === null) {
    throw invalidOption('transaction', 'an object with "if", "do" and "else" properties', transaction);
  }
  checkTransactionFields('transaction', transaction);
  checkCallOptionNames('transaction', options);
  const conditions = validateParts('if', 'compare', transaction.if).map(({ compare }) => compare);
  const [success, failure] = [
    validateParts('do', 'request', transaction.do),
    validateParts('else', 'request', transaction.else),
  ];
  const toRequests = (operations: Operations) => operations.map(({ request }) => request);
  const response = await client.txn(
    { compare: conditions, success: toRequests(success), failure: toRequests(failure) },
    options,
  );
  const { succeeded, header, responses } = response;
  const results = (succeeded ? success : failure).map(({ resultOf }, index) => resultOf(responses[index]!));
  return { succeeded, revision: header!.revision, results } as TransactionResult<Do, Else>;
}

function extractEntries(response: ResponseOp): Entry[] {
  return response.response_range!.kvs.map(toEntry);
}

function createDeleteOperation(range: Range): Operation<number> {
  return {
    request: del(range),
    resultOf: (response) => response.response_delete_range!.deleted,
  };
}

const EXAMPLES = { compare: "a condition like key('a').exists()", request: "an operation like key('a').put('1')" };

function validateParts<Part extends object>(
  name: string,
  field: keyof typeof EXAMPLES,
  parts: readonly Part[] | undefined,
): readonly Part[] {
  if (parts === undefined) return [];
  if (!Array.isArray(parts)) throw invalidOption(name, 'an array', parts);
  for (const [index, part] of parts.entries()) {
    if (typeof part?.[field] !== 'object') throw invalidOption(`${name}[${index}]`, EXAMPLES[field], part);
  }
  return parts;
}
