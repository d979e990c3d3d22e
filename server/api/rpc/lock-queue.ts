/**
 * The queue behind locks and elections: each participant creates one key under a common prefix and waits until all
 * older keys are deleted. After the wait it checks that its own key still exists, because its lease may have expired
 * meanwhile (etcd #11456).
 */
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { type ByteString, prefixEnd } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { InnerCalls, InnerWatch } from './inner-calls.ts';

/**
 * TTL of the lease created for a caller that supplies none. The lease is not renewed (etcd:
 * concurrency.defaultSessionTTL).
 */
export const SESSION_TTL_SECONDS = 60n;

const { CREATE } = m.SortTarget.values;
const { ASCEND, DESCEND } = m.SortOrder.values;

/** A participant's key and the revision that created it. */
interface Claim {
  readonly key: ByteString;
  readonly revision: number;
}

/**
 * Returns the caller's lease, or grants one if `lease` is 0. A newly granted lease is marked `own` and must be revoked
 * if the call fails.
 */
export async function ensureLease(calls: InnerCalls, lease: bigint): Promise<{ lease: bigint; isOwned: boolean }> {
  if (lease !== 0n) return { lease, isOwned: false };
  return { lease: (await calls.grant(SESSION_TTL_SECONDS)).ID, isOwned: true };
}

/** Returns `<prefix><lease in hex>`, with the lease formatted as a signed number, as in Go. */
export function buildClaimKey(prefix: ByteString, lease: bigint): ByteString {
  return `${prefix}${lease.toString(16)}`;
}

/** Compares the key's create revision. A revision of 0 means that the key does not exist. */
export function compareCreateRevision(key: ByteString, revision: number): m.Compare {
  const target = m.CompareTarget.values.CREATE;
  return { ...createDefaultMessage(m.Compare), key, target, create_revision: revision };
}

export const putOp = (key: ByteString, value: Uint8Array, lease: bigint): m.RequestOp => ({
  request_put: { ...createDefaultMessage(m.PutRequest), key, value, lease },
});

export const getOp = (request: Partial<m.RangeRequest>): m.RequestOp => ({
  request_range: { ...createDefaultMessage(m.RangeRequest), ...request },
});

export const deleteOp = (key: ByteString): m.RequestOp => ({
  request_delete_range: { ...createDefaultMessage(m.DeleteRangeRequest), key },
});

/** Range request for the oldest key under a prefix. */
export function buildOldestKeyRequest(prefix: ByteString): Partial<m.RangeRequest> {
  return { key: prefix, range_end: prefixEnd(prefix), limit: 1, sort_target: CREATE, sort_order: ASCEND };
}

/** Deletes the claim's key, unless it has since been recreated. */
export function releaseClaim(calls: InnerCalls, { key, revision }: Claim): Promise<m.TxnResponse> {
  return calls.txn({ compare: [compareCreateRevision(key, revision)], success: [deleteOp(key)] });
}

/**
 * Waits until every key under `prefix` that is older than the claim has been deleted. Returns false if the claim's own
 * key was deleted, which forfeits its place in the queue. Throws if the caller cancels or a request is rejected.
 */
export async function awaitTurn(calls: InnerCalls, prefix: ByteString, claim: Claim): Promise<boolean> {
  let own = new DeletionWatch(calls, claim.key, claim.revision + 1);
  try {
    for (;;) {
      calls.throwIfEnded();
      const { kvs, header } = await calls.range({
        key: prefix,
        range_end: prefixEnd(prefix),
        limit: 1,
        max_create_revision: claim.revision - 1,
        sort_target: CREATE,
        sort_order: DESCEND,
      });
      const predecessor = kvs[0];
      if (predecessor !== undefined)
        await waitForEitherDeletion(own, new DeletionWatch(calls, predecessor.key, header!.revision + 1));
      const { revision, kv } = await readKey(calls, claim.key);
      if (kv?.create_revision !== claim.revision) return false;
      if (predecessor === undefined) return true;
      if (!own.hasFired) continue;
      // A compaction canceled the watch, but the key still exists.
      own.close();
      own = new DeletionWatch(calls, claim.key, revision + 1);
    }
  } finally {
    own.close();
  }
}

/** Waits until either key may have been deleted, then closes `other`. */
async function waitForEitherDeletion(own: DeletionWatch, other: DeletionWatch): Promise<void> {
  try {
    await Promise.race([own.seen, other.seen]);
  } finally {
    other.close();
  }
}

async function readKey(calls: InnerCalls, key: ByteString): Promise<{ revision: number; kv: m.KeyValue | undefined }> {
  const { header, kvs } = await calls.range({ key });
  return { revision: header!.revision, kv: kvs[0] };
}

/** Watches a key for deletion. */
class DeletionWatch {
  /** Resolves when the key is deleted or a compaction cancels the watch. */
  readonly seen: Promise<void>;
  hasFired = false;
  readonly #watch: InnerWatch;

  constructor(calls: InnerCalls, key: ByteString, start_revision: number) {
    this.#watch = calls.watch({ key, start_revision, filters: [m.FilterType.values.NOPUT] });
    this.seen = this.#watch.next().then(() => {
      this.hasFired = true;
    });
    // Avoids an unhandled rejection if the watch ends after its last waiter is gone.
    this.seen.catch(ignoreRosterError);
  }

  close(): void {
    this.#watch.close();
  }
}

/** Runs cleanup steps, ignoring any RosterError. Anything left behind is removed when the lease expires. */
export async function cleanUp(...steps: (() => Promise<unknown>)[]): Promise<void> {
  for (const step of steps) await step().catch(ignoreRosterError);
}

function ignoreRosterError(error: unknown): void {
  if (!(error instanceof RosterError)) throw error;
}

/** Creates an error that etcd clients recognize by its message alone. */
export function plainError(text: string): RosterError {
  return otherError(GrpcStatus.UNKNOWN, text);
}
