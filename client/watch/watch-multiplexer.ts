/**
 * Multiplexes all of a client's watches over one stream. Creates the watches, dispatches responses by ID, and recreates
 * each watch after a reconnect once it has verified the store's history. Per-watch position and queueing live in
 * watch.ts.
 */
import { errorFromText, GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import type { WatchRequest, WatchResponse } from '../../core/wire/messages.ts';
import { onAbort } from '../../lib/async/wait.ts';
import type { EndpointSet } from '../transport/endpoint-set.ts';
import { PersistentStream } from '../transport/persistent-stream.ts';
import { Heartbeat, type HeartbeatHost } from './heartbeat.ts';
import { Watch, type WatchHost } from './watch.ts';

/** Maximum number of watches per client, because each one uses server memory. */
export const WATCHES_MAX = 10_000;

/**
 * Asks Roster's gRPC proxy to close the stream when it loses its upstream connection, so that the watches verify the
 * store's history.
 */
export const VERIFIES_HISTORY_HEADER = 'x-roster-verifies-history';

/** Maximum number of watches that verify the store's history concurrently. */
const CONCURRENT_VERIFICATIONS_MAX = 32;

/** The watch ID of a response that applies to all watches on the stream. */
const ALL_WATCHES = -1n;

/** Retrying after these errors would not change the result. */
const PERMANENT_STATUSES: ReadonlySet<number> = new Set([
  GrpcStatus.UNIMPLEMENTED,
  GrpcStatus.PERMISSION_DENIED,
  GrpcStatus.UNAUTHENTICATED,
  GrpcStatus.INVALID_ARGUMENT,
]);

/** The state of one open stream. */
interface Session {
  readonly abortController: AbortController;
  readonly heartbeat: Heartbeat;
  /** Watches queued for verification. */
  readonly unverifiedWatches: Watch[];
  verifyingCount: number;
}

export class WatchMultiplexer implements WatchHost, HeartbeatHost {
  readonly readRevision: HeartbeatHost['readRevision'];
  revision = 0;
  responseCount = 0;
  readonly #stream: PersistentStream<WatchRequest, WatchResponse>;
  readonly #watches = new Set<Watch>();
  /**
   * Watches whose create request on the current stream is still pending, in the order that the server will respond. An
   * entry is undefined if its watch is no longer needed.
   */
  #pendingCreates: (Watch | undefined)[] = [];
  #watchesById = new Map<bigint, Watch>();
  #ids = new Map<Watch, bigint>();
  #session: Session | undefined;

  constructor(endpoints: EndpointSet, readRevision: HeartbeatHost['readRevision']) {
    this.readRevision = readRevision;
    this.#stream = new PersistentStream(
      endpoints,
      rpcs.watch,
      {
        opened: () => this.#onOpen(),
        message: (response) => this.#onResponse(response),
        broken: (error) => this.#onStreamError(error),
        unreachable: (error) => {
          for (const watch of [...this.#watches]) watch.reportUnreachable(error);
        },
      },
      { requireLeader: true, metadata: { [VERIFIES_HISTORY_HEADER]: 'true' } },
    );
  }

  /** Creates a watch and keeps it alive. Throws RESOURCE_EXHAUSTED when there are too many. */
  add(watch: Watch): void {
    if (this.#watches.size >= WATCHES_MAX) {
      throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, `a client is limited to ${WATCHES_MAX} watches`);
    }
    this.#watches.add(watch);
    this.#stream.start();
    this.create(watch);
  }

  /** Does nothing without a stream, because watches resume from their positions when it opens. */
  requestProgress(): void {
    this.#stream.send({ progress_request: {} });
  }

  close(): void {
    for (const watch of [...this.#watches]) watch.end();
  }

  create(watch: Watch): void {
    const session = this.#session;
    if (session === undefined) return;
    if (watch.mustVerify) {
      session.unverifiedWatches.push(watch);
      if (session.verifyingCount < CONCURRENT_VERIFICATIONS_MAX) void this.#verify(session);
      return;
    }
    if (watch.heartbeat !== undefined) session.heartbeat.add(watch);
    this.#pendingCreates.push(watch);
    this.#stream.send({ create_request: watch.createRequest() });
  }

  release(watch: Watch): void {
    this.#session?.heartbeat.delete(watch);
    const index = this.#pendingCreates.indexOf(watch);
    if (index !== -1) this.#pendingCreates[index] = undefined;
    const id = this.#ids.get(watch);
    if (id === undefined) return;
    this.#watchesById.delete(id);
    this.#ids.delete(watch);
    this.#stream.send({ cancel_request: { watch_id: id } });
  }

  remove(watch: Watch): void {
    this.release(watch);
    this.#watches.delete(watch);
    if (this.#watches.size > 0) return;
    this.#resetSession();
    this.#stream.stop();
  }

  get isAwaitingResponse(): boolean {
    return this.#pendingCreates.length > 0;
  }

  /** Creates a watch and immediately cancels it. A rejection also counts as a response. */
  probe(key: ByteString, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const watch: Watch = new Watch(this, { key }, { onCreated: () => watch.end() });
      watch.onEnd = resolve;
      this.create(watch);
      onAbort(signal, () => watch.end());
    });
  }

  restart(reason: RosterError): void {
    this.#stream.restart(reason);
  }

  async #verify(session: Session): Promise<void> {
    const { signal } = session.abortController;
    session.verifyingCount++;
    try {
      for (
        let watch = session.unverifiedWatches.shift();
        watch && !signal.aborted;
        watch = session.unverifiedWatches.shift()
      ) {
        if (this.#watches.has(watch)) await watch.verify(signal);
        if (this.#watches.has(watch) && !signal.aborted) this.create(watch);
      }
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (!signal.aborted) this.#stream.restart(error);
    } finally {
      session.verifyingCount--;
    }
  }

  #onOpen(): void {
    this.#resetSession();
    const life = new AbortController();
    this.#session = {
      abortController: life,
      heartbeat: new Heartbeat(this, life.signal),
      unverifiedWatches: [],
      verifyingCount: 0,
    };
    for (const watch of this.#watches) if (!watch.released) this.create(watch);
  }

  #onResponse(response: WatchResponse): void {
    this.responseCount++;
    // etcd's gRPC proxy synthesizes some headers, which have no cluster ID.
    if (response.header?.cluster_id) this.revision = Math.max(this.revision, response.header.revision);
    if (response.created) {
      const watch = this.#pendingCreates.shift();
      if (watch === undefined) {
        if (!response.canceled) this.#stream.send({ cancel_request: { watch_id: response.watch_id } });
        return;
      }
      if (response.canceled && this.#renewExpiredToken(response)) return;
      if (!response.canceled) {
        this.#watchesById.set(response.watch_id, watch);
        this.#ids.set(watch, response.watch_id);
      }
      watch.receive(response);
      return;
    }
    if (response.watch_id === ALL_WATCHES) {
      for (const watch of this.#watchesById.values()) watch.receiveProgressResponse(response.header?.revision ?? 0);
      return;
    }
    const watch = this.#watchesById.get(response.watch_id);
    if (watch === undefined) return;
    if (response.canceled && response.compact_revision === 0) {
      // A password change cancels the watches created with older tokens.
      if (this.#renewExpiredToken(response)) return;
      // The server has already removed the watch, so there is no need to cancel it. A compacted watch is different:
      // etcd still counts it as unsynced, and sends no progress notifications on this stream until it is canceled.
      this.#watchesById.delete(response.watch_id);
      this.#ids.delete(watch);
    }
    if (response.events.length > 0) this.#session?.heartbeat.ungroup(watch);
    watch.receive(response);
  }

  /** If a new login would help, reopens the stream with all its watches and returns true. */
  #renewExpiredToken({ cancel_reason }: WatchResponse): boolean {
    const error = errorFromText(
      GrpcStatus.UNAUTHENTICATED,
      cancel_reason.replace(/^rpc error: code = \w+ desc = /, ''),
    );
    return this.#stream.renewLogin(error);
  }

  #onStreamError(error: RosterError): void {
    this.#resetSession();
    for (const watch of [...this.#watches]) {
      if (PERMANENT_STATUSES.has(error.status)) watch.end(error);
      else watch.interrupt(error);
    }
  }

  #resetSession(): void {
    this.#session?.abortController.abort();
    this.#session = undefined;
    this.revision = 0;
    this.#pendingCreates = [];
    this.#watchesById.clear();
    this.#ids.clear();
  }
}
