/**
 * Software transactional memory: consistent reads at one revision and atomic writes, retried from the start if any key
 * that was read has changed. Transactions are serializable; etcd's Go package calls this level SerializableSnapshot.
 */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { asBuffer, type ByteString } from '../../core/util/bytes.ts';
import type { KeyValue, RequestOp } from '../../core/wire/messages.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import type { AnyClient, CallOptions, CallTarget, EtcdClient, Key } from '../kv/api.ts';
import { CALL_OPTION_NAMES, checkCallback, createOptionNameCheck } from '../kv/call-options.ts';
import { encodeValue, keyBytes } from '../kv/key.ts';
import { toAbortError } from '../kv/retry-transient.ts';
import { del, put, unchanged } from '../kv/txn.ts';
import { toEtcdClient } from './any-client.ts';

/** The read/write interface passed to the `atomically` callback. */
export interface Memory {
  /** Reads a key at the transaction's revision, taking the transaction's own writes into account. */
  get(key: Key): Promise<Uint8Array | undefined>;
  /** Like `get`, but decodes the value as UTF-8. */
  getText(key: Key): Promise<string | undefined>;
  /** Writes a key when the transaction commits. */
  put(key: Key, value: string | Uint8Array): void;
  /** Deletes a key when the transaction commits. */
  delete(key: Key): void;
}

/** Options for `atomically` and `Counter`, which retry on conflicts. */
export interface AtomicallyOptions extends CallOptions {
  /** How many times to try before rejecting with ABORTED. Default 100. */
  attemptsMax?: number;
}

export const ATOMICALLY_ATTEMPTS_MAX = 100;

const checkAtomicallyOptions = createOptionNameCheck<AtomicallyOptions & CallTarget>({
  attemptsMax: 'call',
  ...CALL_OPTION_NAMES,
});

/**
 * Runs `work` until its writes commit with none of the keys it read having changed, and resolves with its result.
 * `work` may run several times and should have no side effects. Rejects with ABORTED after `attemptsMax` attempts.
 */
export async function atomically<T>(
  client: AnyClient,
  work: (memory: Memory) => Promise<T>,
  options: AtomicallyOptions = {},
): Promise<T> {
  const etcd = toEtcdClient(client);
  checkCallback(work);
  checkAtomicallyOptions('atomically', options);
  const { attemptsMax = ATOMICALLY_ATTEMPTS_MAX, signal } = options;
  const backoff = new Backoff();
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    if (signal?.aborted) throw toAbortError(signal);
    const memory = new StmAttempt(etcd, options);
    const result = await work(memory);
    if (await memory.commit()) return result;
    // The first few retries are immediate. Back off if contention persists.
    if (attempt > 3) await sleep(backoff.next(), signal);
  }
  throw otherError(GrpcStatus.ABORTED, `transaction conflicted with concurrent writes on all ${attemptsMax} attempts`);
}

class StmAttempt implements Memory {
  readonly #client: EtcdClient;
  readonly #options: CallOptions;
  /** The revision of the first read. All later reads are pinned to it. */
  #revision = 0;
  readonly #readSet = new Map<ByteString, KeyValue | undefined>();
  readonly #writeSet = new Map<ByteString, { op: RequestOp; value: Uint8Array | undefined }>();

  constructor(client: EtcdClient, options: CallOptions) {
    this.#client = client;
    this.#options = options;
  }

  async get(key: Key): Promise<Uint8Array | undefined> {
    const bytes = keyBytes(key);
    const pendingWrite = this.#writeSet.get(bytes);
    if (pendingWrite !== undefined) return pendingWrite.value;
    if (!this.#readSet.has(bytes)) {
      const { kvs, header } = await this.#client.range({ key: bytes, revision: this.#revision }, this.#options);
      if (this.#revision === 0) this.#revision = header!.revision;
      this.#readSet.set(bytes, kvs[0]);
    }
    return this.#readSet.get(bytes)?.value;
  }

  async getText(key: Key): Promise<string | undefined> {
    const bytes = await this.get(key);
    return bytes && asBuffer(bytes).toString('utf8');
  }

  put(key: Key, value: string | Uint8Array): void {
    const bytes = encodeValue(value);
    this.#writeSet.set(keyBytes(key), { op: put(key, bytes), value: bytes });
  }

  delete(key: Key): void {
    this.#writeSet.set(keyBytes(key), { op: del(key), value: undefined });
  }

  /** Returns false if a key in the read set has changed. */
  async commit(): Promise<boolean> {
    if (this.#writeSet.size === 0) return true;
    const compare = [...this.#readSet].map(([key, pair]) =>
      unchanged(Buffer.from(key, 'latin1'), pair?.mod_revision ?? 0),
    );
    const success = [...this.#writeSet.values()].map(({ op }) => op);
    return (await this.#client.txn({ compare, success }, this.#options)).succeeded;
  }
}
