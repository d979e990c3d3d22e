/**
 * Executes transactions in three phases: evaluate all compares against the state before the transaction, validate the
 * selected operations, and run them. A transaction is therefore rejected before it makes any change. The result depends
 * only on the state, so all replicas agree.
 */
import { RosterError, rosterError } from '../errors.ts';
import type { KvReader, KvStore, KvWriter } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { PutRequest, RangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse } from '../wire/messages.ts';
import { applyDeleteRange, applyPut } from './changes.ts';
import { evaluateCompares } from './compare.ts';
import { createHeader } from './header.ts';
import { executeRange } from './range.ts';

/** Whether both branches are empty or contain only ranges, which makes the transaction read-only. */
export function isReadOnly(txn: TxnRequest): boolean {
  return txn.success.every(isRange) && txn.failure.every(isRange);
}

/** Whether every operation is a range that can be served from local state. */
export function isSerializable(txn: TxnRequest): boolean {
  return txn.success.every(isSerializableRange) && txn.failure.every(isSerializableRange);
}

function isRange(op: RequestOp): boolean {
  return op.request_range !== undefined;
}

function isSerializableRange(op: RequestOp): boolean {
  return op.request_range?.serializable === true;
}

type CheckedStore = Pick<KvStore, 'revision' | 'compactRevision' | 'range' | 'meta'>;

/** Runs a read-only transaction (see {@link isReadOnly}). */
export function readTxn(store: CheckedStore, txn: TxnRequest): TxnResponse | RosterError {
  assert(isReadOnly(txn), 'a transaction that may write goes through the log');
  const branch = selectBranch(store, txn);
  const error = new TxnValidator(store, NO_LEASES).checkBranch(branch);
  if (error !== undefined) return error;
  const responses = runBranch(branch, { reader: store, writer: undefined, begin: store.revision });
  return { header: createHeader(store.revision), succeeded: branch.succeeded, responses };
}

/** Runs a transaction that may write, as a single revision. `txn` must have passed checkTxn. */
export function applyTxn(store: KvStore, leases: LeaseLookup, txn: TxnRequest): TxnResponse | RosterError {
  const branch = selectBranch(store, txn);
  const error = new TxnValidator(store, leases).checkBranch(branch);
  if (error !== undefined) return error;
  const begin = store.revision;
  const writer = store.write();
  const responses = runBranch(branch, { reader: writer, writer, begin });
  return { header: createHeader(writer.end()), succeeded: branch.succeeded, responses };
}

// ---- evaluating the compares

/** The operations that will run, after evaluating the compares. */
interface Branch {
  succeeded: boolean;
  ops: readonly RequestOp[];
  /** The chosen branches of the nested transactions among `ops`, in order. */
  nested: readonly Branch[];
}

const NO_BRANCHES: readonly Branch[] = [];

function selectBranch(reader: KvReader, txn: TxnRequest): Branch {
  const succeeded = evaluateCompares(reader, txn.compare);
  const ops = succeeded ? txn.success : txn.failure;
  let nested: Branch[] | undefined;
  for (const { request_txn: inner } of ops) {
    if (inner === undefined) continue;
    nested ??= [];
    nested.push(selectBranch(reader, inner));
  }
  return { succeeded, ops, nested: nested ?? NO_BRANCHES };
}

// ---- validating

/** Lookup of existing leases. */
interface LeaseLookup {
  has(id: bigint): boolean;
}

const NO_LEASES: LeaseLookup = { has: () => false };

/** Validates the chosen operations in the order in which they will run. */
class TxnValidator {
  readonly #store: CheckedStore;
  readonly #leases: LeaseLookup;
  /** Keys at or after this key will have been deleted by an earlier operation. */
  #deletedFrom: ByteString | undefined;

  constructor(store: CheckedStore, leases: LeaseLookup) {
    this.#store = store;
    this.#leases = leases;
  }

  checkBranch(branch: Branch): RosterError | undefined {
    let nested = 0;
    for (const op of branch.ops) {
      let error: RosterError | undefined;
      if (op.request_range !== undefined) error = this.#checkRange(op.request_range);
      else if (op.request_put !== undefined) error = this.#checkPut(op.request_put);
      else if (op.request_txn !== undefined) error = this.checkBranch(branch.nested[nested++]!);
      else if (op.request_delete_range?.range_end === '\0') this.#recordDeletion(op.request_delete_range.key);
      if (error !== undefined) return error;
    }
    return undefined;
  }

  #checkRange({ revision }: RangeRequest): RosterError | undefined {
    if (revision > this.#store.revision) return rosterError('FutureRev');
    // Before the first compaction, the compact revision is -1, so a revision of -1 is still accepted as "latest".
    if (revision !== 0 && revision < this.#store.compactRevision) return rosterError('Compacted');
    return undefined;
  }

  #checkPut({ key, lease, ignore_value, ignore_lease }: PutRequest): RosterError | undefined {
    if (ignore_value || ignore_lease) {
      // A bounded delete never overlaps a put (overlap.ts), but an open-ended delete can. etcd panics mid-transaction
      // in that case.
      const deleted = this.#deletedFrom !== undefined && key >= this.#deletedFrom;
      if (deleted || this.#store.meta(key) === undefined) return rosterError('KeyNotFound');
    }
    if (lease !== 0n && !this.#leases.has(lease)) return rosterError('LeaseNotFound');
    return undefined;
  }

  #recordDeletion(from: ByteString): void {
    if (this.#deletedFrom === undefined || from < this.#deletedFrom) this.#deletedFrom = from;
  }
}

// ---- running

interface TxnContext {
  reader: KvReader;
  /** Absent in a read-only transaction. */
  writer: KvWriter | undefined;
  /** The store's revision before the transaction. */
  begin: number;
}

function runBranch(branch: Branch, context: TxnContext): ResponseOp[] {
  let nested = 0;
  return branch.ops.map((op) => {
    if (op.request_txn !== undefined) return { response_txn: runNested(branch.nested[nested++]!, context) };
    return runOp(op, context);
  });
}

/** The header of a nested transaction is present and empty, as in etcd. */
function runNested(branch: Branch, context: TxnContext): TxnResponse {
  return { header: createHeader(0), succeeded: branch.succeeded, responses: runBranch(branch, context) };
}

function runOp(op: RequestOp, { reader, writer, begin }: TxnContext): ResponseOp {
  if (op.request_range !== undefined) return { response_range: assertSuccess(executeRange(reader, op.request_range)) };
  assert(writer !== undefined, 'a read does not write');
  if (op.request_put !== undefined) return { response_put: assertSuccess(applyPut(writer, op.request_put)) };
  assert(op.request_delete_range !== undefined, 'unknown kind of operation');
  return { response_delete_range: applyDeleteRange(writer, op.request_delete_range, begin) };
}

/** Validated operations cannot fail, so a transaction is never partially applied. */
function assertSuccess<T extends object>(result: T | RosterError): T {
  assert(!(result instanceof RosterError), 'an operation of a checked transaction failed');
  return result;
}
