/**
 * The console's WebSocket: a single Watch call whose responses are batched and sent at most ten times a second, which
 * keeps the message rate low when the store is busy. Also reports the current revision and changes in member presence.
 *
 * The client's first message carries its request token, because other sites can open WebSockets too. Later messages are
 * JSON WatchRequests or signals that the user is active.
 */

import type { Context, Hono } from 'hono';
import { RosterError, rosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { AssertionError } from '../../core/util/assert.ts';
import { AuthorKind } from '../../core/wire/history.ts';
import { fromJson } from '../../core/wire/json.ts';
import * as m from '../../core/wire/messages.ts';
import type { LocalRpcClient } from '../../lib/grpc/call/local-rpc-client.ts';
import type { Responder, StreamHandler, StreamMethod } from '../../lib/grpc/call/service.ts';
import { isUserChange } from '../../model/records/authors.ts';
import { JsonStreamSplitter } from '../api/gateway/json-sequence.ts';
import { HttpCall } from '../api/http/http-call.ts';
import { StreamingBody } from '../api/http/streaming-body.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { type KeepFilter, LiveBatch } from './live-batch.ts';
import { isLoginEnded, type Logins } from './logins.ts';
import type { Presence } from './presence.ts';

/** Interval between batches. All pages are flushed at the same time so that they can share encoded events. */
const FLUSH_INTERVAL_MS = 100;
/** Interval after a batch that skipped changes, since changes are already arriving faster than a user can read them. */
const BUSY_FLUSH_INTERVAL_MS = 300;
/** Interval at which the store revision is sent, if it has changed. */
const REVISION_INTERVAL_MS = 1000;
/**
 * After this long, the revision is sent even if unchanged, because the page treats an idle connection as broken
 * (console/store/live.ts).
 */
const HEARTBEAT_INTERVAL_MS = 5000;
/** Maximum size of batched events before backpressure is applied to the watches. */
const BATCH_BYTES_MAX = 384 * 1024;
const REQUEST_BYTES_MAX = 64 * 1024;

/** Serves `/live`. The request environment holds the token that the client must send. */
export function mountLive(
  app: Hono,
  context: RpcContext,
  own: LocalRpcClient,
  logins: Logins,
  presence: Presence,
): void {
  const watch = own.stream(rpcs.watch);
  const open = new Set<LiveResponder>();
  const userChangeFilter = createUserChangeFilter(context);
  context.stopping?.addEventListener('abort', () => {
    for (const responder of [...open]) responder.end(rosterError('Stopped'));
  });
  app.post('/live', (c) => {
    const responder = new LiveResponder(context, presence, userChangeFilter, () => open.delete(responder));
    open.add(responder);
    void run(c, watch, responder, logins);
    return new Response(responder.body.stream);
  });
}

/** Selects changes made by users, which automated writes would otherwise drown out. */
function createUserChangeFilter({ machine }: RpcContext): KeepFilter {
  const isByUser = ({ kv }: m.Event) => {
    const author = machine.store.authors.find(kv!.mod_revision);
    if (author === undefined) return false;
    const { name, kind, automated } = author;
    return isUserChange(kv!.key, { name, automated, claimed: kind === AuthorKind.values.CLAIMED });
  };
  // Pages that watch the same keys share these lists.
  const cache = new WeakMap<readonly m.Event[], readonly m.Event[]>();
  return (events) => {
    let found = cache.get(events);
    if (found === undefined) {
      found = events.filter(isByUser);
      cache.set(events, found);
    }
    return found;
  };
}

async function run(
  c: Context,
  watch: StreamMethod<m.WatchRequest, m.WatchResponse>,
  responder: LiveResponder,
  logins: Logins,
): Promise<void> {
  const call = new HttpCall(c);
  const { requestToken } = c.env as { requestToken: string };
  let handler: StreamHandler<m.WatchRequest> | undefined;
  responder.onCancel = () => handler?.cancel();
  call.onCancel(() => responder.onDisconnect());
  try {
    const sequence = new JsonStreamSplitter(REQUEST_BYTES_MAX);
    for await (const chunk of (c.req.raw.body ?? []) as unknown as AsyncIterable<Uint8Array>) {
      for (const text of sequence.push(chunk)) {
        if (handler !== undefined) {
          const request = fromJson(m.WatchRequest, text);
          const { newest, people, present } = JSON.parse(text) as Readonly<Record<string, unknown>>;
          if (present === true) logins.renew(call);
          if (Number.isInteger(newest)) {
            responder.limit(request.create_request?.watch_id, Math.max(1, newest as number), people === true);
          }
          handler.message(request);
        } else if ((JSON.parse(text) as { token?: unknown }).token !== requestToken) return responder.end();
        else {
          handler = watch.open(call, responder);
          responder.start();
        }
      }
    }
    responder.onDisconnect();
  } catch (error) {
    if (error instanceof AssertionError) throw error;
    // Any other error is caused by the client: an invalid message or a broken connection.
    responder.onCancel();
    responder.end(error instanceof RosterError ? error : undefined);
  } finally {
    call.finish();
  }
}

class LiveResponder implements Responder<m.WatchResponse> {
  readonly body = new StreamingBody();
  onDrain: (() => void) | undefined;
  /** Cancels the watch and releases its resources. Not called after `end`. */
  onCancel: () => void = () => {};
  readonly #context: RpcContext;
  readonly #presence: Presence;
  readonly #userChangeFilter: KeepFilter;
  readonly #onClose: () => void;
  readonly #batch = new LiveBatch();
  #paused = false;
  #lastFlushMs = 0;
  #intervalMs = FLUSH_INTERVAL_MS;
  #revision = -1;
  /** The presence version that the page last received. */
  #presenceVersion: number;
  #revisionMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #ticker: NodeJS.Timeout | undefined;
  #closed = false;

  constructor(context: RpcContext, presence: Presence, userChangeFilter: KeepFilter, onClose: () => void) {
    this.#context = context;
    this.#userChangeFilter = userChangeFilter;
    this.#presence = presence;
    this.#presenceVersion = presence.version;
    this.#onClose = onClose;
    this.body.onDrain = () => this.#resume();
    this.body.onDisconnect = () => this.onDisconnect();
  }

  start(): void {
    this.#sendRevision();
    this.#ticker = setInterval(() => this.#sendRevision(), REVISION_INTERVAL_MS);
    this.#ticker.unref();
  }

  send(response: m.WatchResponse): boolean {
    if (this.#closed) return true;
    this.#batch.add(response);
    this.#timer ??= setTimeout(() => this.#flush(), this.#computeDelayMs());
    this.#paused = this.#batch.bytes > BATCH_BYTES_MAX || this.body.isFull;
    return !this.#paused;
  }

  /** See {@link LiveBatch.limit}. */
  limit(watch: bigint | undefined, newest: number, keepUserChanges: boolean): void {
    if (watch !== undefined) this.#batch.limit(watch, newest, keepUserChanges ? this.#userChangeFilter : undefined);
  }

  end(error?: RosterError): void {
    if (this.#closed) return;
    if (!isLoginEnded(error)) this.#flush();
    if (error !== undefined) this.body.write(`${JSON.stringify({ error: error.message })}\n`);
    this.#finish();
    this.body.end();
  }

  /** Called when the client has disconnected. */
  onDisconnect(): void {
    if (this.#closed) return;
    this.#finish();
    this.onCancel();
    this.body.end();
  }

  #finish(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
    clearInterval(this.#ticker);
    this.#onClose();
  }

  /** Returns 0 for the first response after an idle period. */
  #computeDelayMs(): number {
    const now = performance.now();
    return now - this.#lastFlushMs >= this.#intervalMs ? 0 : this.#intervalMs - (now % this.#intervalMs);
  }

  #flush(): void {
    this.#timer = undefined;
    if (this.#closed || this.#batch.isEmpty) return;
    this.#lastFlushMs = performance.now();
    this.#intervalMs = this.#batch.hasSkipped ? BUSY_FLUSH_INTERVAL_MS : FLUSH_INTERVAL_MS;
    if (this.body.write(`{"responses":${this.#batch.take()}}\n`)) this.#resume();
  }

  #resume(): void {
    if (!this.#paused || this.#closed) return;
    this.#paused = false;
    this.onDrain?.();
  }

  #sendRevision(): void {
    if (this.body.isFull) return;
    const { version } = this.#presence;
    if (version !== this.#presenceVersion) {
      this.#presenceVersion = version;
      this.body.write(`{"members":${version}}\n`);
    }
    const { revision } = this.#context.machine.store;
    const now = performance.now();
    if (revision === this.#revision && now - this.#revisionMs < HEARTBEAT_INTERVAL_MS) return;
    [this.#revision, this.#revisionMs] = [revision, now];
    this.body.write(`{"revision":${revision}}\n`);
  }
}
