/** A single-member cluster: the real Raft node, state machine and RPC handlers, backed by an in-memory disk. */
import { writeAppliedState } from '../../../../core/apply/applied.ts';
import { createStateMachine } from '../../../../core/apply/create.ts';
import type { StateMachine } from '../../../../core/apply/state-machine.ts';
import { BUCKETS } from '../../../../core/mvcc/backend.ts';
import { scheduleCompaction } from '../../../../core/mvcc/compaction.ts';
import { createNodeConfig, type NodeDeps, type RecoveredLog } from '../../../../core/node/deps.ts';
import { Node } from '../../../../core/node/node.ts';
import { createConfState } from '../../../../core/raft/conf-change.ts';
import { prefixEnd } from '../../../../core/util/bytes.ts';
import { crc32 } from '../../../../core/util/crc32.ts';
import { Prng } from '../../../../core/util/prng.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { Member } from '../../../../core/wire/messages.ts';
import { createRpcContext } from '../../../../server/api/rpc/context.ts';
import { createAllMethods } from '../../../../server/api/rpc/methods.ts';
import type { Passwords } from '../../../../server/api/security/passwords.ts';
import { Security } from '../../../../server/api/security/security.ts';
import { RunningClock } from '../../../../server/programs/serve/running-clock.ts';
import { fromCallback } from '../../../../server/storage/disk/from-callback.ts';
import { MemoryBackend, MemoryDisk } from '../../../../server/storage/memory/memory-backend.ts';
import { canReach, listen } from '../platform/network.ts';
import { Process } from '../platform/scheduler.ts';
import { RpcConnection } from './rpc-connection.ts';
import type { WatchLag } from './watch-lag.ts';

export const STORE_HOST = '10.0.0.1';
const PORT = 2379;
export const ENDPOINTS = [`${STORE_HOST}:${PORT}`];

const IDENTITY = { clusterId: 7n, memberId: 1n };
const VOTERS = createConfState([IDENTITY.memberId]);
const TICK_MS = 100;
const ELECTION_MS = 1_000;

export interface Backup {
  readonly disk: MemoryDisk;
  readonly revision: number;
}

const emptyLog = (start: number): RecoveredLog => ({
  hardState: undefined,
  prevIndex: start,
  prevTerm: start,
  entries: [],
});

/** Avoids bcrypt, whose worker thread would finish at an arbitrary virtual time. */
const PLAIN_PASSWORDS: Passwords = {
  hash: (password, done) => void setImmediate(() => done(Buffer.from(password))),
  compare: (password, hash, done) => void setImmediate(() => done(Buffer.from(hash ?? []).toString() === password)),
  isOverloaded: () => false,
  async close() {},
};

export class Store {
  isServing = false;
  /** Whether the quota is exhausted. */
  isFull = false;
  lag: WatchLag | undefined;
  /** Number of unary calls and stream messages received. */
  requestCount = 0;
  #disk = new MemoryDisk();
  #log = emptyLog(0);
  #process = new Process(STORE_HOST);
  #machine!: StateMachine;

  get revision(): number {
    return this.#machine.store.revision;
  }

  get hasAuth(): boolean {
    return this.#machine.auth.enabled;
  }

  /** Returns the value that a client would read. */
  get(key: string, revision = this.revision): string | undefined {
    const found = this.#machine.store.at(key, revision);
    return found && Buffer.from(found.value).toString();
  }

  /** Returns the key's lease ID in hexadecimal, as it appears in a marker. */
  findLeaseId(key: string): string | undefined {
    return this.#machine.store.at(key, this.revision)?.lease.toString(16);
  }

  count(prefix: string): number {
    return this.list(prefix).length;
  }

  list(prefix: string): string[] {
    const found = this.#machine.store.range(prefix, prefixEnd(prefix));
    return typeof found === 'string' ? [] : found.kvs.map(({ value }) => Buffer.from(value).toString());
  }

  isReachableFrom(ip: string): boolean {
    return this.isServing && canReach(ip, STORE_HOST);
  }

  onRequest(): void {
    this.requestCount++;
  }

  async start(): Promise<void> {
    this.#process = new Process(STORE_HOST);
    await this.#process.call(() => this.#serve());
    this.isServing = true;
  }

  kill(): void {
    this.isServing = false;
    this.#process.kill();
  }

  freeze(): void {
    this.isServing = false;
    this.#process.freeze();
  }

  resume(): void {
    this.isServing = true;
    this.#process.resume();
  }

  backUp(): Promise<Backup> {
    return this.#process.call(async () => {
      const { revision } = this;
      await fromCallback((done) => this.#machine.commit(done));
      return { disk: copyDisk(this.#disk), revision };
    });
  }

  /** Replaces the stopped member's data, mirroring server/storage/snapshot/restore.ts. */
  restore(backup: Backup, bumpRevision: number): void {
    this.#disk = copyDisk(backup.disk);
    this.#log = emptyLog(1);
    const backend = new MemoryBackend((task) => task(), this.#disk);
    writeAppliedState(backend, { index: 1, term: 1, release: '', conf: VOTERS });
    if (bumpRevision > 0) scheduleCompaction(backend, backup.revision + bumpRevision);
    backend.commit(() => {});
  }

  /** Deletes the stopped member's data. The cluster ID is preserved, as it would be with unchanged flags. */
  wipe(): void {
    this.#disk = new MemoryDisk();
    this.#log = emptyLog(0);
  }

  async #serve(): Promise<void> {
    const process = this.#process;
    const defer = (task: () => void) => process.schedule(0, task);
    const backend = new MemoryBackend(defer, this.#disk);
    const machine = createStateMachine({ backend, clock: new RunningClock(ELECTION_MS / 2) });
    Array.from(machine.restore());
    if (this.#disk.commitCount === 0) {
      machine.bootstrap([{ ...createDefaultMessage(Member), ID: IDENTITY.memberId }], VOTERS);
      await fromCallback((done) => machine.commit(done));
    }
    const deps: NodeDeps = {
      wal: {
        isOutOfSpace: false,
        append: (entries, hardState, done) => {
          const log = this.#log;
          this.#log = { ...log, hardState: hardState ?? log.hardState, entries: [...log.entries, ...entries] };
          defer(() => done());
        },
        reset() {},
        release() {},
        close() {},
      },
      machine,
      transport: { send() {} },
      schedule: defer,
      scheduleIdle: (task, delayMs = 0) => process.schedule(delayMs, task),
      crc32,
      clock: { nowMs: Date.now },
      prng: new Prng(1),
      onFatal: (error) => {
        throw error;
      },
    };
    const node = new Node(createNodeConfig(IDENTITY.memberId), deps, { ...this.#log, entries: [...this.#log.entries] });
    machine.onWork = () => node.requestWork();
    const limits = { maxTxnOps: 128, maxRequestBytes: 1_500_000 };
    const security = new Security({ node, machine, passwords: PLAIN_PASSWORDS });
    const quota = { bytesMax: 0, fits: () => !this.isFull, raise: (done: () => void) => done() };
    const methods = createAllMethods(createRpcContext({ identity: IDENTITY, node, machine, limits, security, quota }));
    node.start();
    security.start();
    setInterval(() => {
      node.tick();
      machine.hub.tick();
    }, TICK_MS);
    await fromCallback((done) => node.linearizableRead(done));
    this.#machine = machine;
    process.exitCallbacks.add(listen(STORE_HOST, PORT, (out) => new RpcConnection(process, methods, out, this)));
  }
}

function copyDisk(disk: MemoryDisk): MemoryDisk {
  const result = new MemoryDisk();
  const backend = new MemoryBackend((task) => task(), result);
  for (const bucket of BUCKETS) {
    disk.rows[bucket].scan('', undefined, (key, value) => {
      backend.put(bucket, key, value);
      return true;
    });
  }
  backend.commit(() => {});
  return result;
}
