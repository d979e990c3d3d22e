/**
 * Client listeners, one per client URL. Each serves gRPC, the JSON gateway and plain HTTP on a single port. This module
 * manages the sockets; the handlers are passed in.
 */

import { createServer, type IncomingMessage, type Server, type ServerOptions, type ServerResponse } from 'node:http';
import { getHeapStatistics } from 'node:v8';
import type { Hono } from 'hono';
import { GrpcStatus, otherError, rosterError } from '../../../core/errors.ts';
import { AssertionError } from '../../../core/util/assert.ts';
import { RequestQueue } from '../../../lib/grpc/call/request-queue.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import { serveFetch } from '../../../lib/grpc/http2/fetch.ts';
import { Http2ErrorCode } from '../../../lib/grpc/http2/frames.ts';
import { HTTP2_DEFAULTS } from '../../../lib/grpc/http2/limits.ts';
import type { ConnectionTotals } from '../../../lib/grpc/http2/sender.ts';
import type { Http2Stream } from '../../../lib/grpc/http2/stream.ts';
import type { MessageByteCounts } from '../../../lib/grpc/server/call.ts';
import { createGrpcHandler, type GrpcHandler, isGrpc } from '../../../lib/grpc/server/server.ts';
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { isSecureUrl } from '../../config/socket-address.ts';
import { createListener, type Http2Listener } from '../../transport/listen/http2-listener.ts';
import { ListenerGroup } from '../../transport/listen/listen.ts';
import { RejectionLog } from '../../transport/tls/rejection-log.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import { computeJsonLimit } from '../gateway/gateway.ts';
import { GRPC_OVERHEAD_BYTES } from '../rpc/context.ts';
import { createAppListener } from './app-listener.ts';
import { isWebSocketUpgrade, WebSockets } from './web-socket.ts';

/** HTTP/1.1 timeout from the first byte of a request to the end of its headers. */
const HEADERS_TIMEOUT_MS = 10_000;
/**
 * Idle timeout for HTTP/1.1 connections, which etcd never closes. Most clients pool connections for longer than Node's
 * default of five seconds. A request sent while the connection is closing is lost, and not every client retries.
 */
const IDLE_TIMEOUT_MS = 600_000;
const HEADERS_CHECK_INTERVAL_MS = 2_000;
/** Heap budget per open HTTP/2 stream. */
const HEAP_BYTES_PER_STREAM = 8 * 1024;
/** Grace period for in-flight HTTP/1.1 requests on shutdown. */
const HTTP1_GRACE_MS = 1000;

export type ListenerFlags = Pick<
  ServeFlags,
  | 'listen-client-urls'
  | 'listen-client-http-urls'
  | 'listen-metrics-urls'
  | 'max-request-bytes'
  | 'max-concurrent-streams'
  | 'grpc-keepalive-min-time'
  | 'grpc-keepalive-interval'
  | 'grpc-keepalive-timeout'
>;

export interface ClientApps {
  /** All client HTTP routes, including the JSON gateway. */
  readonly client: Hono;
  /** Served on --listen-metrics-urls. */
  readonly monitoring: Hono;
}

export interface ClientListenersOptions {
  readonly flags: ListenerFlags;
  /** For https:// URLs. */
  readonly tls: Tls | undefined;
  readonly methods: readonly Method[];
  readonly log: Logger;
}

/** A listen URL and the protocols that it serves. */
interface Endpoint {
  readonly url: string;
  /** Identifies the flag that the URL came from. */
  readonly serves: 'client' | 'http' | 'metrics';
  readonly grpc: boolean;
  readonly http: HttpFrontend | undefined;
}

interface HttpFrontend {
  readonly app: Hono;
  /** Never listens itself. The listeners hand their sockets to it. */
  readonly server: Server;
}

export class ClientListeners {
  readonly #flags: ListenerFlags;
  readonly #log: Logger;
  readonly #tls: Tls | undefined;
  readonly #grpc: GrpcHandler;
  #client: HttpFrontend | undefined;
  #monitoring: HttpFrontend | undefined;
  #webSockets: WebSockets | undefined;
  readonly #listeners: Http2Listener[] = [];
  readonly #listenerGroup = new ListenerGroup();
  readonly #totals: ConnectionTotals;
  readonly #rejectionLog: RejectionLog;
  readonly #requestQueue = new RequestQueue();
  #urls: string[] = [];
  #isOpen = false;

  constructor({ flags, tls, methods, log }: ClientListenersOptions) {
    this.#flags = flags;
    const { heap_size_limit: heapBytes } = getHeapStatistics();
    this.#totals = {
      streams: 0,
      streamsMax: Math.floor(heapBytes / HEAP_BYTES_PER_STREAM),
      queuedBytes: 0,
      queuedBytesMax: heapBytes / 2,
    };
    this.#tls = tls;
    this.#log = log;
    this.#rejectionLog = new RejectionLog(log, 'client');
    this.#grpc = createGrpcHandler(methods, {
      maxRequestBytes: flags['max-request-bytes'] + GRPC_OVERHEAD_BYTES,
      queue: this.#requestQueue,
      onBug: (error) => {
        // A failed assertion means that the state may be corrupt, so stop the process before it does any damage.
        if (error instanceof AssertionError) throw error;
        log.error({ error }, 'unexpected error while handling an RPC');
      },
    });
  }

  /**
   * Must be called before listening. Separate from the constructor because the apps may report these listeners'
   * traffic.
   */
  serve({ client, monitoring }: ClientApps): void {
    const frontend = createHttpFrontend(client, { shouldUpgradeCallback: isWebSocketUpgrade });
    const webSockets = new WebSockets({
      fetch: client.fetch,
      limits: { messageBytesMax: computeJsonLimit(this.#flags['max-request-bytes']) },
      onBug: (error) => this.#log.error({ error }, 'unexpected error on a WebSocket connection'),
    });
    frontend.server.on('upgrade', (request, socket, head) => webSockets.upgrade(request, socket, head));
    this.#client = frontend;
    this.#monitoring = createHttpFrontend(monitoring);
    this.#webSockets = webSockets;
  }

  /** The client URLs, with the ports that were actually bound. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** Whether every client URL accepts connections. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Bytes transferred on client connections, across all protocols. */
  get bytes(): Readonly<MessageByteCounts> {
    let [received, sent] = [0, 0];
    for (const { bytes } of this.#listeners) {
      received += bytes.received;
      sent += bytes.sent;
    }
    return { received, sent };
  }

  /** Bytes of gRPC messages exchanged with clients. */
  get grpcBytes(): Readonly<MessageByteCounts> {
    return this.#grpc.traffic;
  }

  /**
   * Listens on --listen-metrics-urls, which are served before the member is ready for clients. Rejects with a
   * RosterError that names the failing URL.
   */
  async listenForMonitoring(): Promise<void> {
    const http = this.#monitoring;
    await this.#open(
      this.#flags['listen-metrics-urls'].map((url) => ({ url, serves: 'metrics' as const, grpc: false, http })),
    );
  }

  /** Listens on the client URLs. Rejects like {@link listenForMonitoring}. */
  async listen(): Promise<void> {
    const endpoints = this.#listEndpoints();
    const urls = await this.#open(endpoints);
    this.#urls = urls.filter((_url, i) => endpoints[i]!.grpc);
    this.#isOpen = true;
  }

  /** Returns the URLs with the ports that were actually bound. */
  #open(endpoints: readonly Endpoint[]): Promise<string[]> {
    const opening = endpoints.map((endpoint) => {
      const listener = this.#createListener(endpoint);
      this.#listeners.push(listener);
      return { url: endpoint.url, server: listener.server, serves: endpoint.serves };
    });
    return this.#listenerGroup.open(opening, (url, error) =>
      otherError(GrpcStatus.UNAVAILABLE, `cannot listen on ${url}: ${error.message}`, { cause: error }),
    );
  }

  #createListener(endpoint: Endpoint): Http2Listener {
    const { url, http } = endpoint;
    const secure = isSecureUrl(url);
    return createListener({
      ...(secure ? { tls: this.#tls } : {}),
      ...(endpoint.grpc && { requests: this.#requestQueue }),
      onRejected: (rejection) => this.#rejectionLog.add(rejection),
      http2: {
        onStream: (stream) => this.#onStream(stream, secure, endpoint),
        totals: this.#totals,
        maxConcurrentStreams: this.#flags['max-concurrent-streams'],
        keepaliveMinTimeMs: this.#flags['grpc-keepalive-min-time'],
        ...toKeepaliveOptions(this.#flags),
      },
      onHttp1: (socket) => (http === undefined ? socket.destroy() : http.server.emit('connection', socket)),
      onEnd: (remote, end) => {
        if (end.code !== 0) this.#log.warn({ remote, code: end.code }, `closed a connection: ${end.text}`);
      },
    });
  }

  /** As in etcd, the client URLs serve only gRPC if --listen-client-http-urls is set. */
  #listEndpoints(): Endpoint[] {
    const httpUrls = this.#flags['listen-client-http-urls'];
    const client = this.#client;
    const split = httpUrls.length > 0;
    return [
      ...this.#flags['listen-client-urls'].map((url) => ({
        url,
        serves: 'client' as const,
        grpc: true,
        http: split ? undefined : client,
      })),
      ...httpUrls.map((url) => ({ url, serves: 'http' as const, grpc: false, http: client })),
    ];
  }

  /** Stops accepting calls, closes streams and lets unary calls finish. */
  async close(): Promise<void> {
    this.#listenerGroup.close();
    const closed = Promise.all(this.#listeners.map((listener) => listener.close()));
    this.#grpc.endStreams(rosterError('Stopped'));
    // Closes idle connections. The callback's error only indicates that the server was not listening.
    const servers = [this.#client, this.#monitoring].flatMap((frontend) => frontend?.server ?? []);
    for (const server of servers) server.close(() => {});
    const timer = setTimeout(() => {
      for (const server of servers) server.closeAllConnections();
    }, HTTP1_GRACE_MS);
    await Promise.all([closed, this.#webSockets?.close()]);
    clearTimeout(timer);
  }

  /** As in etcd, every cleartext HTTP/2 stream is gRPC. Over TLS, browsers also use HTTP/2. */
  #onStream(stream: Http2Stream, secure: boolean, { grpc, http }: Endpoint): void {
    if (grpc && (http === undefined || !secure || isGrpc(stream.headers))) this.#grpc(stream);
    else {
      // Stream bodies are unbounded here, because the reader limits each message.
      const limits = { bodyBytesMax: Number.POSITIVE_INFINITY };
      const streamInfo = {
        target: stream.headers.path,
        remote: stream.remote,
        cut: () => stream.reset(Http2ErrorCode.CANCEL),
      };
      const { commonName, lacksCertificate } = stream;
      const environment = secure ? { ...streamInfo, commonName, lacksCertificate } : streamInfo;
      const fetch = (request: Request) => http!.app.fetch(request, environment);
      serveFetch(stream, fetch, limits, (error) =>
        this.#log.error({ error }, 'unexpected error while handling an HTTP request'),
      );
    }
  }
}

function createHttpFrontend(app: Hono, extraOptions: object = {}): HttpFrontend {
  const options: ServerOptions = {
    ...extraOptions,
    headersTimeout: HEADERS_TIMEOUT_MS,
    maxHeaderSize: HTTP2_DEFAULTS.headerListBytesMax,
    keepAliveTimeout: IDLE_TIMEOUT_MS,
    connectionsCheckingInterval: HEADERS_CHECK_INTERVAL_MS,
    // A watch's request body can stay open indefinitely.
    requestTimeout: 0,
  };
  const listener = createAppListener(app);
  const onRequest = (request: IncomingMessage, response: ServerResponse) => {
    closeIfBodyUnread(request, response);
    listener(request, response);
  };
  const server = createServer(options, onRequest);
  // This server never listens itself, but Node starts tracking connections only after this event. It needs that
  // tracking to time out slow headers and find idle connections.
  server.emit('listening');
  return { app, server };
}

/**
 * A connection cannot be reused if the response is sent before the request body has been read. Disables keep-alive in
 * that case, because the client's next request would be lost.
 */
function closeIfBodyUnread(request: IncomingMessage, response: ServerResponse): void {
  const { 'transfer-encoding': encoding, 'content-length': length } = request.headers;
  if (encoding === undefined && Number(length ?? 0) === 0) return;
  const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => ServerResponse;
  response.writeHead = (...args: unknown[]) => {
    if (!request.complete) response.shouldKeepAlive = false;
    return writeHead(...args);
  };
}

function toKeepaliveOptions(flags: ListenerFlags): { keepaliveTimeMs: number; keepaliveTimeoutMs: number } {
  const { 'grpc-keepalive-interval': keepaliveTimeMs, 'grpc-keepalive-timeout': keepaliveTimeoutMs } = flags;
  const off = keepaliveTimeMs === 0 || keepaliveTimeoutMs === 0;
  return { keepaliveTimeMs: off ? Number.POSITIVE_INFINITY : keepaliveTimeMs, keepaliveTimeoutMs };
}
