/**
 * Sends a sequence of operations to etcd and Roster, one operation at a time and to both servers concurrently, and
 * throws on the first mismatch. Allowed differences are in canonical.ts (behavior that the API leaves unspecified) and
 * differences.ts (changes made after this etcd version).
 */
import { isDeepStrictEqual } from 'node:util';
import type * as m from '../../../core/wire/messages.ts';
import { startEtcd } from '../../support/etcd.ts';
import { startRoster } from '../../support/roster.ts';
import { lookupMethod } from './auth-methods.ts';
import { AuthSession } from './auth-session.ts';
import { toPlainData } from './canonical.ts';
import { Comparison } from './comparison.ts';
import { type Difference, differences } from './differences.ts';
import {
  type Caller,
  LEASE_IDS,
  type Operation,
  SHORT_LEASE_ID,
  type Symbolic,
  TXN_OPS_MAX,
  type UnaryOperation,
} from './operations.ts';
import { resolveSymbolic } from './resolve-symbolic.ts';
import {
  RESPONSE_TIMEOUT_MS,
  type RpcResult,
  ServerClient,
  type Transport,
  type WatchRecorder,
} from './server-client.ts';
import { StreamPair } from './stream-pair.ts';
import { buildTraces, buildWatch, findLastExpectedRevision, type ObservedEvent } from './watch-log.ts';

/** Leases with a shorter TTL could expire during a sequence, so they are revoked immediately. */
const SHORT_TTL_SECONDS = 600;
/** How long to wait for each progress response from Roster, and how many requests to send before giving up. */
const PROGRESS_TIMEOUT_MS = 500;
const PROGRESS_ATTEMPTS_MAX = 20;
const WATCH_CLOSING_OPS: ReadonlySet<string> = new Set<UnaryOperation['op']>([
  'authEnable',
  'authDisable',
  'userChangePassword',
]);
const NO_WATCH = -1n;
const PERMISSION_DENIED = 7;
const UNKNOWN_WATCH = 12_345n;

export class DifferentialRunner {
  readonly etcd: ServerClient;
  readonly roster: ServerClient;
  readonly transport: Transport;
  readonly #comparison: Comparison;
  /** How many operations of each kind have run. */
  readonly operationCounts = new Map<string, number>();
  #revision = 1;
  #compactRevision = -1;
  #start = 1;
  /** All events since the servers started. */
  readonly #history: ObservedEvent[] = [];
  #streams = new Map<number, StreamPair>();
  #halfClosedStreams: StreamPair[] = [];
  /** Watches all keys. */
  #observer: StreamPair;
  /** The revision after which the observer started. */
  #observerStartRevision = 1;
  readonly #auth: AuthSession;
  /** Whether this sequence has sent a large value. */
  #hasLargeValue = false;
  /** Whether a historical watch may still be catching up. */
  #isLagging = false;

  static async start(etcdBinary: string, transport: Transport): Promise<DifferentialRunner> {
    const flags = ['--max-txn-ops', String(TXN_OPS_MAX)];
    const etcd = new ServerClient('etcd', await startEtcd(etcdBinary, flags));
    try {
      const differential = new DifferentialRunner(
        etcd,
        new ServerClient('roster', await startRoster(flags)),
        transport,
      );
      await differential.#restartObserver();
      return differential;
    } catch (error) {
      await etcd.close();
      throw error;
    }
  }

  private constructor(etcd: ServerClient, roster: ServerClient, transport: Transport) {
    this.etcd = etcd;
    this.roster = roster;
    this.transport = transport;
    this.#auth = new AuthSession([etcd, roster]);
    this.#comparison = new Comparison(etcd, roster);
    this.#observer = this.#openStream();
  }

  /** How often each table entry explained a difference. */
  get explained(): ReadonlyMap<string, number> {
    return this.#comparison.explained;
  }

  /** Runs the operations, cleans up their state, and compares the events that the watches received. */
  async run(operations: readonly Operation[]): Promise<void> {
    this.#start = this.#revision;
    for (const [index, operation] of operations.entries()) {
      try {
        const kind = operation.by === undefined ? operation.op : `${operation.op} by a user`;
        this.operationCounts.set(kind, (this.operationCounts.get(kind) ?? 0) + 1);
        await this.#step(operation);
      } catch (error) {
        throw new Error(`operation ${index} (${operation.op}): ${(error as Error).message}`);
      }
    }
    await this.#finish();
  }

  async close(): Promise<void> {
    for (const stream of [this.#observer, ...this.#streams.values(), ...this.#halfClosedStreams]) stream.close();
    await this.etcd.close();
    await this.roster.close();
  }

  // Single operations.

  async #step(operation: Operation): Promise<void> {
    switch (operation.op) {
      case 'watch': {
        const { start_revision: start = 0 } = this.#resolve<m.WatchCreateRequest>(this.etcd, operation.request);
        if (operation.by !== undefined) return this.#watchAs(operation.by, operation.request);
        if (start < 0) return this.#watchFromNegativeRevision(operation.request);
        await this.#watch(this.#getStream(operation.stream), operation.request);
        return;
      }
      case 'cancelWatch': {
        const stream = this.#getStream(operation.stream);
        const ids = [...stream.live.keys()];
        return this.#cancel(stream, ids[operation.nth % ids.length] ?? UNKNOWN_WATCH);
      }
      case 'cancelUnknown':
        return this.#cancel(this.#getStream(operation.stream), operation.id);
      case 'progress':
        return this.#requestProgress(this.#getStream(operation.stream));
      case 'watchNothing': {
        const stream = this.#getStream(operation.stream);
        for (const recorder of [stream.etcd, stream.roster]) recorder.send({});
        return;
      }
      case 'leaseExpire':
        return this.#waitForLeaseExpiry(operation.keys);
      case 'halfClose': {
        const stream = this.#getStream(operation.stream);
        stream.etcd.halfClose();
        stream.roster.halfClose();
        this.#halfClosedStreams.push(stream);
        this.#streams.delete(operation.stream);
        return;
      }
      case 'closeStream': {
        const stream = this.#getStream(operation.stream);
        await this.#waitForWatches();
        this.#compareStream(stream);
        stream.close();
        this.#streams.delete(operation.stream);
        return;
      }
      case 'leaseKeepAlive': {
        const { by } = operation;
        const [etcd, roster] = await Promise.all(
          [this.etcd, this.roster].map(async (side): Promise<RpcResult> => {
            const request = this.#resolve<m.LeaseKeepAliveRequest>(side, operation.request);
            if (by === undefined) return { message: await side.keepAlive(request) };
            return side.keepAliveOnce(request, this.#auth.token(side, by));
          }),
        );
        this.#compareResponses(operation.op, {}, etcd!, roster!, { by });
        return;
      }
      default:
        return this.#runUnary(operation);
    }
  }

  async #runUnary(operation: UnaryOperation & { by?: Caller }): Promise<void> {
    switch (operation.op) {
      case 'leaseGrant':
        return this.#grant(operation.slot, operation.ttlSeconds, operation.by);
      case 'leaseLeases':
        return this.#call('leaseLeases', {}, operation);
      case 'compact': {
        // A compaction cancels watches that lag behind it.
        await this.#waitForCatchUp();
        await this.#waitForWatches();
        const revision = this.#resolve<m.CompactionRequest>(this.etcd, operation.request).revision ?? 0;
        await this.#call('compact', operation.request, operation, () => {
          this.#compactRevision = revision;
        });
        return;
      }
      default:
        return this.#call(operation.op, operation.request, operation);
    }
  }

  /** Sends the same request to both servers. Calls `onAccepted` if both accept it. */
  async #call(
    op: UnaryOperation['op'],
    request: object,
    { by }: { by?: Caller } = {},
    onAccepted: (etcd: object, roster: object) => void = () => {},
  ): Promise<void> {
    const requests = [this.#resolve(this.etcd, request), this.#resolve(this.roster, request)] as const;
    const send = (side: ServerClient, caller: Caller | undefined) =>
      side.call(this.transport, lookupMethod(op), requests[side === this.etcd ? 0 : 1], this.#auth.token(side, caller));
    // Wait for all events before an operation that closes the watches.
    if (WATCH_CLOSING_OPS.has(op)) await this.#waitForWatches();
    let [etcd, roster] = await Promise.all([send(this.etcd, by), send(this.roster, by)]);
    if ('message' in etcd && 'message' in roster) onAccepted(etcd.message, roster.message);
    const redo = this.#compareResponses(op, requests[1], etcd, roster, { by, forEtcd: requests[0] })?.retryOn;
    if (redo !== undefined) {
      // One server applied the operation, so the other must apply it too.
      if (redo === 'etcd' || (redo === 'denied' && isDenied(etcd))) etcd = await send(this.etcd, undefined);
      else roster = await send(this.roster, undefined);
      if ('message' in etcd && 'message' in roster) onAccepted(etcd.message, roster.message);
      this.#compareResponses(op, requests[1], etcd, roster, { forEtcd: requests[0] });
    }
    if (!('message' in etcd && 'message' in roster)) return;
    if (await this.#auth.recordAccepted(op, request, [etcd.message, roster.message])) await this.#restartObserver();
  }

  async #grant(slot: number, ttlSeconds: bigint, by?: Caller): Promise<void> {
    const requestedId = LEASE_IDS[slot]!;
    // Revoke the slot's previous lease now, because its ID is about to be overwritten.
    if (requestedId === 0n && this.etcd.leaseIds.has(slot)) await this.#call('leaseRevoke', { ID: { leaseIn: slot } });
    let granted = 0;
    await this.#call(
      'leaseGrant',
      { ID: requestedId, TTL: ttlSeconds },
      by === undefined ? {} : { by },
      (etcd, roster) => {
        const [etcdLease, rosterLease] = [etcd, roster] as [m.LeaseGrantResponse, m.LeaseGrantResponse];
        granted = etcdLease.TTL;
        if (requestedId === 0n && (etcdLease.ID <= 0n || rosterLease.ID <= 0n))
          throw new Error('a lease id that is not positive');
        for (const [side, id] of [
          [this.etcd, etcdLease.ID],
          [this.roster, rosterLease.ID],
        ] as const) {
          side.leaseIds.set(slot, id);
          if (requestedId === 0n) side.leaseNames.set(id, `lease ${side.leaseNames.size}`);
        }
      },
    );
    if (granted > 0 && granted < SHORT_TTL_SECONDS) await this.#call('leaseRevoke', { ID: { leaseIn: slot } });
  }

  /**
   * Waits for a lease to expire. Nothing else runs in the meantime, so the event has the same revision on both servers.
   */
  async #waitForLeaseExpiry(keys: readonly string[]): Promise<void> {
    await this.#call('leaseGrant', { ID: SHORT_LEASE_ID, TTL: 1n });
    for (const key of keys) await this.#call('put', { key, lease: SHORT_LEASE_ID });
    const deadline = Date.now() + RESPONSE_TIMEOUT_MS;
    for (const side of [this.etcd, this.roster]) {
      while (await side.hasLease(SHORT_LEASE_ID, this.#auth.token(side, undefined))) {
        if (Date.now() > deadline) throw new Error(`${side.name} does not revoke an expired lease`);
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
    await this.#call('range', { key: '\0', range_end: '\0' });
    await this.#waitForWatches();
  }

  /**
   * Returns the table entry that explains why the responses differ, and throws if they differ without one. Also records
   * the response revision.
   */
  #compareResponses(
    op: Operation['op'],
    request: object,
    etcd: RpcResult,
    roster: RpcResult,
    { by, forEtcd: etcdRequest = request }: { by?: Caller | undefined; forEtcd?: object } = {},
  ): Difference | undefined {
    const { header } = ('message' in etcd ? etcd.message : {}) as { header?: m.ResponseHeader };
    this.#revision = Math.max(this.#revision, header?.revision ?? 0);
    return this.#comparison.compareResponses(op, request, etcd, roster, {
      by,
      auth: this.#auth.isEnabled,
      etcdRequest,
    });
  }

  // Watches.

  #openStream(by?: Caller): StreamPair {
    return new StreamPair(this.etcd, this.roster, (side) => this.#auth.token(side, by));
  }

  #getStream(slot: number): StreamPair {
    let stream = this.#streams.get(slot);
    if (stream === undefined) {
      stream = this.#openStream();
      this.#streams.set(slot, stream);
    }
    return stream;
  }

  /** Restarts the observer after its watch was closed by an administrator token change or by disabling auth. */
  async #restartObserver(): Promise<void> {
    this.#observer.close();
    this.#observer = this.#openStream();
    this.#observerStartRevision = this.#revision;
    await this.#watch(this.#observer, { key: '', range_end: '\0', prev_kv: true });
  }

  /** Returns false if the servers disagree on whether the watch was created. */
  async #watch(stream: StreamPair, symbolic: Symbolic<m.WatchCreateRequest>, by?: Caller): Promise<boolean> {
    const request = this.#resolve<m.WatchCreateRequest>(this.etcd, symbolic) as m.WatchCreateRequest;
    const { created: before, ended } = stream.etcd;
    await stream.sendAndWait('an answer to a watch request', { create_request: request }, (r) => r.created > before);
    const [etcd, roster] = [findLastCreated(stream.etcd), findLastCreated(stream.roster)];
    const difference = this.#compareResponses('watch', request, { message: etcd }, { message: roster }, { by });
    if (difference !== undefined || etcd.canceled) return difference === undefined;
    const watch = { ...buildWatch(request, this.#revision, this.#compactRevision), id: etcd.watch_id };
    stream.allWatches.push(watch);
    stream.live.set(watch.id, watch);
    if (watch.start <= this.#revision) this.#isLagging = true;
    if (!watch.isStartCompacted) return true;
    await stream.sendAndWait(`the end of watch ${watch.id}`, undefined, (r) => r.ended > ended);
    return true;
  }

  /**
   * Watches on a dedicated stream until a new event arrives. The stream is then closed because a later role change
   * would cancel the watch on only one server.
   */
  async #watchAs(by: Caller, symbolic: Symbolic<m.WatchCreateRequest>): Promise<void> {
    const stream = this.#openStream(by);
    this.#halfClosedStreams.push(stream);
    const request = this.#resolve<m.WatchCreateRequest>(this.etcd, symbolic);
    if (await this.#watch(stream, { ...request, start_revision: Math.max(request.start_revision ?? 0, 0) }, by)) {
      await this.#call('put', { key: request.key || '\0' });
      await this.#waitForWatches();
      this.#compareStream(stream);
    }
    stream.close();
    this.#halfClosedStreams = this.#halfClosedStreams.filter((other) => other !== stream);
  }

  /**
   * Uses a dedicated stream because the servers disagree on watches with a negative start revision (see
   * differences.ts).
   */
  async #watchFromNegativeRevision(symbolic: Symbolic<m.WatchCreateRequest>): Promise<void> {
    const stream = this.#openStream();
    const request = this.#resolve<m.WatchCreateRequest>(this.etcd, symbolic) as m.WatchCreateRequest;
    await stream.sendAndWait('an answer to a watch request', { create_request: request }, (r) => r.created > 0);
    this.#compareResponses(
      'watch',
      request,
      { message: findLastCreated(stream.etcd) },
      { message: findLastCreated(stream.roster) },
    );
    stream.close();
  }

  async #cancel(stream: StreamPair, id: bigint): Promise<void> {
    await this.#waitForWatches();
    const { ended } = stream.etcd;
    const message = { cancel_request: { watch_id: id } };
    if (!stream.live.delete(id)) {
      stream.etcd.send(message);
      stream.roster.send(message);
      return;
    }
    await stream.sendAndWait(`the end of watch ${id}`, message, (r) => r.ended > ended);
  }

  async #requestProgress(stream: StreamPair): Promise<void> {
    await this.#waitForCatchUp();
    await this.#waitForWatches();
    const watches = [...stream.live.values()].filter(({ isStartCompacted }) => !isStartCompacted);
    const found = {
      watches: watches.length,
      future: watches.filter(({ future, start }) => future && start > this.#revision).length,
    };
    const message = { progress_request: {} };
    stream.etcd.send(message);
    const due = stream.etcd.progress + 1;
    if (!(await stream.etcd.waitUntil(() => stream.etcd.progress >= due)))
      throw new Error('etcd does not answer a progress request');
    const difference = differences.find((entry) => entry.progress?.(found));
    if (difference !== undefined) {
      stream.roster.send(message);
      this.#comparison.recordExplainedDifference(difference.name);
      return;
    }
    const before = stream.roster.progress;
    for (let attempts = 0; stream.roster.progress === before; attempts++) {
      if (attempts === PROGRESS_ATTEMPTS_MAX) throw new Error('roster does not answer progress requests');
      stream.roster.send(message);
      await stream.roster.waitUntil(() => stream.roster.progress > before, PROGRESS_TIMEOUT_MS);
    }
    stream.progress++;
    const [etcd, roster] = [stream.etcd.responses.at(-1)!, stream.roster.responses.at(-1)!];
    this.#compareResponses('progress', {}, { message: etcd }, { message: roster });
  }

  /**
   * Waits until every watch has received all events so that both servers are in the same state for the next operation.
   */
  async #waitForWatches(): Promise<void> {
    await this.#observer.sendAndWait(`the events up to revision ${this.#revision}`, undefined, (recorder) => {
      return (recorder.lastEventRevisions.get(0n) ?? this.#observerStartRevision) >= this.#revision;
    });
    this.#compareObserver();
    for (const stream of [...this.#streams.values(), ...this.#halfClosedStreams]) {
      for (const watch of stream.live.values()) {
        const what = `the events for watch ${watch.id}`;
        await stream.sendAndWait(what, undefined, (recorder) => {
          const due = findLastExpectedRevision(watch, this.#history, recorder.serverName === 'roster');
          return (recorder.lastEventRevisions.get(watch.id) ?? 0) >= due;
        });
      }
    }
  }

  /**
   * Waits until historical watches have caught up. etcd syncs them in rounds, so a new one is synced with or after all
   * earlier ones.
   */
  async #waitForCatchUp(): Promise<void> {
    if (!this.#isLagging) return;
    await this.#call('put', { key: 'round' });
    const start_revision = this.#revision;
    const stream = this.#openStream();
    await stream.sendAndWait(
      'an event that has just happened',
      { create_request: { key: '\0', range_end: '\0', start_revision } as m.WatchCreateRequest },
      (recorder) => recorder.lastEventRevisions.get(0n) === start_revision,
    );
    stream.close();
    this.#isLagging = false;
  }

  /**
   * The observer is synced from the start, so its responses must match one-to-one. The exception is after large values,
   * when Roster may have waited for the socket to drain and batched later events into one response.
   */
  #compareObserver(): void {
    const [etcd, roster] = [this.#observer.etcd.responses.splice(0), this.#observer.roster.responses.splice(0)];
    const parts = (responses: m.WatchResponse[]) =>
      this.#hasLargeValue ? responses.flatMap(({ events }) => events) : responses;
    const [theirs, ours] = [parts(etcd), parts(roster)];
    for (let i = 0; i < Math.max(theirs.length, ours.length); i++) {
      const [expected, actual] = [toPlainData(this.etcd, theirs[i]), toPlainData(this.roster, ours[i])];
      if (!isDeepStrictEqual(expected, actual)) {
        throw new Error(
          `a watch of everything\n  etcd:   ${JSON.stringify(expected)}\n  roster: ${JSON.stringify(actual)}`,
        );
      }
    }
    for (const { type, kv } of etcd.flatMap(({ events }) => events)) {
      this.#history.push({ revision: kv!.mod_revision, type, key: kv!.key });
    }
  }

  #compareStream(stream: StreamPair): void {
    for (const recorder of [stream.etcd, stream.roster]) {
      if (recorder.failure !== undefined) throw new Error(`${recorder.serverName}: ${recorder.failure.message}`);
    }
    if (stream.progress === 0 && stream.roster.progress > 0)
      throw new Error('roster reported progress before all watches were synced');
    const [etcd, roster] = [buildTraces(stream.etcd), buildTraces(stream.roster)];
    if (etcd.length !== roster.length) throw new Error(`etcd created ${etcd.length} watches, roster ${roster.length}`);
    const watches = stream.allWatches[Symbol.iterator]();
    for (const [index, theirs] of etcd.entries()) {
      const ours = roster[index]!;
      this.#compareResponses('watch', {}, { message: theirs.answers }, { message: ours.answers });
      if (theirs.id !== NO_WATCH) this.#comparison.compareEvents(watches.next().value!, theirs.events, ours.events);
    }
  }

  // Sequence cleanup.

  async #finish(): Promise<void> {
    await this.#removeUsers();
    for (const slot of LEASE_IDS.keys()) {
      if (!this.etcd.leaseIds.has(slot)) continue;
      await this.#call('leaseTimeToLive', { ID: { leaseIn: slot }, keys: true });
      await this.#call('leaseRevoke', { ID: { leaseIn: slot } });
    }
    await this.#call('deleteRange', { key: '\0', range_end: '\0', prev_kv: true });
    if (this.transport === 'json') await this.#compareJsonWatch();
    await this.#waitForWatches();
    for (const stream of [...this.#streams.values(), ...this.#halfClosedStreams]) {
      this.#compareStream(stream);
      stream.close();
    }
    this.#streams.clear();
    this.#halfClosedStreams = [];
    this.#hasLargeValue = false;
  }

  async #removeUsers(): Promise<void> {
    if (this.#auth.isEnabled) await this.#call('authDisable', {});
    if (!this.#auth.isDirty) return;
    let [users, roles]: [string[], string[]] = [[], []];
    await this.#call('userList', {}, {}, (response) => {
      users = (response as m.AuthUserListResponse).users;
    });
    await this.#call('roleList', {}, {}, (response) => {
      roles = (response as m.AuthRoleListResponse).roles;
    });
    for (const name of users) await this.#call('userDelete', { name });
    for (const role of roles) await this.#call('roleDelete', { role });
    this.#auth.reset();
  }

  /** Compares all of the sequence's events as streamed by the JSON gateway. */
  async #compareJsonWatch(): Promise<void> {
    const start_revision = Math.max(this.#start, this.#compactRevision) + 1;
    if (start_revision > this.#revision) return;
    const request = { key: '\0', range_end: '\0', start_revision, prev_kv: true };
    const [etcd, roster] = await Promise.all([
      this.etcd.jsonWatch(request, this.#revision),
      this.roster.jsonWatch(request, this.#revision),
    ]);
    this.#compareResponses('watch', request, { message: etcd[0]! }, { message: roster[0]! });
    const [theirs, ours] = [etcd, roster].map((lines) => lines.flatMap(({ events }) => events)) as [
      m.Event[],
      m.Event[],
    ];
    this.#comparison.compareEvents(
      { ...buildWatch(request, this.#revision, this.#compactRevision), id: 0n },
      theirs,
      ours,
    );
  }

  // Symbolic values.

  #resolve<T extends object>(side: ServerClient, symbolic: Symbolic<T>): Partial<T> {
    return resolveSymbolic(symbolic, {
      leaseIds: side.leaseIds,
      revision: (name) => this.#resolveBaseRevision(name),
      onFill: () => {
        this.#hasLargeValue = true;
      },
    });
  }

  #resolveBaseRevision(name: string): number {
    if (name === 'zero') return 0;
    if (name === 'start') return this.#start;
    return name === 'compacted' ? this.#compactRevision : this.#revision;
  }
}

function isDenied(response: RpcResult): boolean {
  return 'refusal' in response && response.refusal.code === PERMISSION_DENIED;
}

function findLastCreated(recorder: WatchRecorder): m.WatchResponse {
  return recorder.responses.findLast(({ created }) => created)!;
}
