/**
 * Client workload for a cluster under test. Writers write their own keys and record them in a ledger, other clients
 * read and write shared keys, and watchers observe all changes. Each call goes to a random member. The outcome of a
 * failed call is unknown.
 */

import { Client } from '../../../client/etcd/client.ts';
import type { CallTarget } from '../../../client/kv/api.ts';
import { RosterError } from '../../../core/errors.ts';
import { Prng } from '../../../core/util/prng.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import {
  Compare,
  CompareResult,
  CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type TxnResponse,
} from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { Ledger } from '../../support/ledger.ts';
import type { Cluster } from './cluster.ts';
import { History, type Operation, type Reply } from './history.ts';
import type { Member } from './processes.ts';
import { Timeline, WatchCursor } from './timeline.ts';
import { runWatcher } from './watcher.ts';

export interface WorkloadOptions {
  seed: number;
  /** Clients that write their own keys. */
  writers: number;
  /** Clients that read and write shared keys. */
  sharedKeyClients: number;
  watchers: number;
  /** Maximum delay between a client's consecutive calls. */
  pauseMsMax: number;
}

export const PREFIX = '/chaos/';
const SHARED_PREFIX = `${PREFIX}shared/`;
const CALL_TIMEOUT_MS = 1_500;
const DIAL_TIMEOUT_MS = 200;
/** gRPC connections to each member. */
const CLIENTS = 3;
/**
 * Number of active shared keys, and number of operations per key before it is replaced. Both are small because the
 * search for a linearization takes exponential time.
 */
const SHARED_KEYS = 4;
const OPERATIONS_PER_KEY = 60;
/** Number of keys per writer, written round-robin. */
const KEYS_PER_WRITER = 10;
const COMPACT_INTERVAL_MS = 4_000;
/** Number of revisions that compaction retains for slow watchers. */
const RETAINED_REVISIONS = 2_000;
const BULK_BYTES = 256 * 1024;
const BULK_KEYS = 20;
const SETTLE_TIMEOUT_MS = 60_000;

export class Workload {
  readonly ledger = new Ledger();
  readonly history = new History();
  readonly timeline = new Timeline();
  readonly places: WatchCursor[];
  streams = 0;
  compactions = 0;
  /** Number of acknowledged writes. */
  acknowledged = 0;
  readonly #cluster: Cluster;
  readonly #options: WorkloadOptions;
  readonly #clients: Client[];
  readonly #prng: Prng;
  readonly #writerAbort = new AbortController();
  readonly #watcherAbort = new AbortController();
  #writers: Promise<void>[] = [];
  #watchers: Promise<void>[] = [];
  #sharedOperationCount = 0;
  #failure: unknown;

  constructor(cluster: Cluster, options: WorkloadOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#prng = new Prng(options.seed);
    const endpoints = cluster.endpoints;
    const credentials = cluster.token === undefined ? {} : { token: cluster.token };
    const clientOptions = { endpoints, dialTimeoutMs: DIAL_TIMEOUT_MS, ...credentials };
    this.#clients = Array.from({ length: CLIENTS }, () => new Client(clientOptions));
    this.places = Array.from({ length: options.watchers }, (_, i) => new WatchCursor(`watcher ${i}`, this.timeline));
  }

  start(): void {
    const { writers, sharedKeyClients } = this.#options;
    const run = (work: Promise<unknown>): Promise<void> =>
      work.then(
        () => {},
        (error: unknown) => {
          this.#failure ??= error;
        },
      );
    this.#writers = [
      ...Array.from({ length: writers }, (_, i) => run(this.#runWriter(i))),
      ...Array.from({ length: sharedKeyClients }, (_, i) => run(this.#runSharedClient(i))),
      run(this.#compact()),
    ];
    this.#watchers = this.places.map((place) => run(this.#watch(place)));
  }

  /** Resolves when each running member has acknowledged another write. */
  async waitForProgress(timeoutMs: number): Promise<void> {
    const client = this.#clients[0]!;
    const deadline = Date.now() + timeoutMs;
    const waiting = new Set(this.#cluster.members.filter((member) => member.running && !member.paused));
    for (let n = 0; waiting.size > 0; n++) {
      for (const member of waiting) {
        try {
          await client.put('/progress', `${n}`, { endpoint: member.endpoint, timeoutMs: CALL_TIMEOUT_MS });
          waiting.delete(member);
        } catch (error) {
          if (Date.now() < deadline) continue;
          const names = [...waiting].map(({ name }) => name).join();
          throw new Error(`no write through ${names} for ${timeoutMs} ms: ${error}\n${this.#cluster.tailLogs()}`, {
            cause: error,
          });
        }
      }
      if (waiting.size > 0) await sleep(20);
    }
  }

  /** Writes large values through random members until `signal` fires. */
  async writeBulk(signal: AbortSignal): Promise<void> {
    const value = Buffer.alloc(BULK_BYTES, 'b');
    for (let n = 0; !signal.aborted; n++) {
      await this.#clients[n % CLIENTS]!.put(`/bulk/${n % BULK_KEYS}`, value, this.#pickTarget()).catch(() => sleep(10));
    }
  }

  /** Stops the writers and waits until every watcher has received all events. Throws on timeout. */
  async settle(): Promise<number> {
    this.#writerAbort.abort();
    await Promise.all(this.#writers);
    const deadline = Date.now() + SETTLE_TIMEOUT_MS;
    for (;;) {
      this.#throwIfFailed();
      // Write a sentinel. If an earlier operation takes effect after it, the loop writes another.
      const { revision } = await this.#writeSentinel(deadline);
      while (this.places.some(({ last }) => last < revision) && Date.now() < deadline) await sleep(20);
      const { header } = await this.#clients[0]!.range({ key: PREFIX }, { timeoutMs: CALL_TIMEOUT_MS });
      if (header!.revision === revision && this.places.every(({ last }) => last === revision)) return revision;
      if (Date.now() > deadline) {
        const lasts = this.places.map(({ last }) => last).join();
        throw new Error(`watchers stand at ${lasts}, the store at ${header!.revision}\n${this.#cluster.tailLogs()}`);
      }
    }
  }

  /** Resolves when `member` has applied `revision`. */
  async waitForCatchUp(member: Member, revision: number): Promise<void> {
    const deadline = Date.now() + SETTLE_TIMEOUT_MS;
    const target = { endpoint: member.endpoint, timeoutMs: CALL_TIMEOUT_MS };
    for (;;) {
      const request = { key: PREFIX, serializable: true, count_only: true };
      const found = await this.#clients[0]!.range(request, target).catch(() => undefined);
      if (found !== undefined && found.header!.revision >= revision) return;
      if (Date.now() > deadline) {
        throw new Error(
          `${member.name} is at ${found?.header?.revision}, not ${revision}\n${this.#cluster.tailLogs()}`,
        );
      }
      await sleep(50);
    }
  }

  async stop(): Promise<void> {
    this.#writerAbort.abort();
    this.#watcherAbort.abort();
    await Promise.all([...this.#writers, ...this.#watchers]);
    for (const client of this.#clients) client.close();
  }

  /** Final check that every watcher received every revision and that the responses are consistent with the history. */
  verify(): { problems: string[]; keys: number; undecided: number } {
    const result = this.history.check(this.timeline, (key) => key.startsWith(SHARED_PREFIX));
    for (const { name, seenRevisionCount } of this.places) {
      if (seenRevisionCount !== this.timeline.size) {
        result.problems.push(`${name} received ${seenRevisionCount} of ${this.timeline.size} revisions`);
      }
    }
    return result;
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  #pickTarget(): CallTarget {
    const { members } = this.#cluster;
    return { endpoint: members[this.#prng.int(members.length)]!.endpoint, timeoutMs: CALL_TIMEOUT_MS };
  }

  async #writeSentinel(deadline: number): Promise<{ revision: number }> {
    for (let n = 0; ; n++) {
      const value = `sentinel#${n}.${Date.now()}`;
      const operation = this.history.call(`${PREFIX}sentinel`, { kind: 'put', value });
      try {
        const { header } = await this.#clients[0]!.put(operation.key, value, this.#pickTarget());
        this.history.recordReturn(operation, { revision: header!.revision });
        return { revision: header!.revision };
      } catch (error) {
        if (Date.now() > deadline) throw error;
        await sleep(50);
      }
    }
  }

  async #pause(): Promise<void> {
    await sleep(this.#prng.int(this.#options.pauseMsMax) + 1, this.#writerAbort.signal);
  }

  /** Runs one operation. After a RosterError its outcome is unknown. */
  async #attempt(operation: Operation, call: () => Promise<Reply>): Promise<boolean> {
    try {
      this.history.recordReturn(operation, await call());
      if (operation.request.kind !== 'read') this.acknowledged++;
      return true;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      return false;
    }
  }

  async #runWriter(clientIndex: number): Promise<void> {
    const client = this.#clients[clientIndex % CLIENTS]!;
    for (let n = 0; !this.#writerAbort.signal.aborted; n++) {
      const key = `${PREFIX}own/${clientIndex}/${n % KEYS_PER_WRITER}`;
      const value = `own${clientIndex}#${n}`;
      this.ledger.recordAttempt(key, value);
      const operation = this.history.call(key, { kind: 'put', value });
      await this.#attempt(operation, async () => {
        const { header } = await client.put(key, value, this.#pickTarget());
        this.ledger.acknowledge(key, value, header!.revision);
        return { revision: header!.revision };
      });
      await this.#pause();
    }
  }

  async #runSharedClient(clientIndex: number): Promise<void> {
    /** The last value that this client saw for each key. */
    const lastSeen = new Map<string, string | undefined>();
    for (let n = 0; !this.#writerAbort.signal.aborted; n++) {
      const generation = Math.floor(this.#sharedOperationCount++ / (OPERATIONS_PER_KEY * SHARED_KEYS));
      const key = `${SHARED_PREFIX}${generation}/${this.#prng.int(SHARED_KEYS)}`;
      if (!lastSeen.has(key) && lastSeen.size >= SHARED_KEYS) lastSeen.clear();
      await this.#runSharedOperation(this.#clients[clientIndex % CLIENTS]!, key, `shared${clientIndex}#${n}`, lastSeen);
      await this.#pause();
    }
  }

  async #runSharedOperation(
    client: Client,
    key: string,
    value: string,
    lastSeen: Map<string, string | undefined>,
  ): Promise<void> {
    const target = this.#pickTarget();
    const roll = this.#prng.int(100);
    if (roll < 40) {
      const local = roll < 8;
      await this.#attempt(this.history.call(key, { kind: 'read', local }), async () => {
        const { header, kvs } = await client.range({ key, serializable: local }, target);
        const seen = decodeText(kvs[0]?.value);
        lastSeen.set(key, seen);
        return { revision: header!.revision, observedValue: seen };
      });
    } else if (roll < 60) {
      await this.#attempt(this.history.call(key, { kind: 'put', value }), async () => {
        const { header } = await client.put(key, value, target);
        lastSeen.set(key, value);
        return { revision: header!.revision };
      });
    } else if (roll < 92) {
      const expected = lastSeen.get(key);
      await this.#attempt(this.history.call(key, { kind: 'cas', expected, value }), async () => {
        const reply = toCasReply(await compareAndPut(client, key, expected, value, target));
        lastSeen.set(key, reply.succeeded ? value : reply.observedValue);
        return reply;
      });
    } else {
      await this.#attempt(this.history.call(key, { kind: 'delete', value }), async () => {
        const request_put = buildPutRequest(`${PREFIX}mark/${value.split('#')[0]}`, value);
        const success = [
          { request_delete_range: { ...createDefaultMessage(DeleteRangeRequest), key } },
          { request_put },
        ];
        const { header, responses } = await client.txn({ success }, target);
        lastSeen.set(key, undefined);
        return { revision: header!.revision, succeeded: responses[0]!.response_delete_range!.deleted > 0 };
      });
    }
  }

  async #watch(cursor: WatchCursor): Promise<void> {
    await runWatcher({
      prefix: PREFIX,
      place: cursor,
      prng: new Prng(this.#prng.nextUint32()),
      endpoints: () => this.#cluster.endpoints,
      onStream: () => {
        this.streams++;
      },
      onRevision: (revision) => this.history.observe(revision),
      // etcd 3.4.23 may send a progress notification before the events it covers (etcd issue 15220).
      requestProgress: this.#cluster.kind === 'roster',
      token: this.#cluster.token,
      signal: this.#watcherAbort.signal,
    });
  }

  async #compact(): Promise<void> {
    const { signal } = this.#writerAbort;
    while (!signal.aborted) {
      await sleep(COMPACT_INTERVAL_MS, signal);
      const revision = Math.min(...this.places.map(({ last }) => last)) - RETAINED_REVISIONS;
      if (revision <= 0 || signal.aborted) continue;
      try {
        await this.#clients[0]!.compact(revision, this.#pickTarget());
        this.compactions++;
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
      }
    }
  }
}

function decodeText(value: Uint8Array | undefined): string | undefined {
  return value === undefined ? undefined : Buffer.from(value).toString('utf8');
}

function buildPutRequest(key: string, value: string): PutRequest {
  return { ...createDefaultMessage(PutRequest), key, value: Buffer.from(value) };
}

function compareAndPut(
  client: Client,
  key: string,
  expected: string | undefined,
  value: string,
  to: CallTarget,
): Promise<TxnResponse> {
  const compare: Compare = { ...createDefaultMessage(Compare), key, result: CompareResult.values.EQUAL };
  if (expected === undefined) Object.assign(compare, { target: CompareTarget.values.VERSION, version: 0 });
  else Object.assign(compare, { target: CompareTarget.values.VALUE, value: Buffer.from(expected) });
  const request_range = { ...createDefaultMessage(RangeRequest), key };
  return client.txn(
    { compare: [compare], success: [{ request_put: buildPutRequest(key, value) }], failure: [{ request_range }] },
    to,
  );
}

function toCasReply({ header, succeeded, responses }: TxnResponse): Reply {
  if (succeeded) return { revision: header!.revision, succeeded: true };
  const seen = decodeText(responses[0]!.response_range!.kvs[0]?.value);
  return { revision: header!.revision, succeeded: false, observedValue: seen };
}
