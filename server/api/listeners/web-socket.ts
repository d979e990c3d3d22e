/**
 * WebSocket support for the JSON gateway, the plain HTTP API and the console, following the conventions of etcd's
 * grpc-websocket-proxy: each text message is one request or response, and the socket closes when the call ends. This
 * module limits the number of sockets and buffers data in both directions; the gateway handles the calls. Cookies are
 * forwarded only to the console, because browsers also send them from cross-origin pages.
 */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { type RawData, type WebSocket, WebSocketServer } from 'ws';
import { normalizeGatewayPath } from '../gateway/legacy-prefix.ts';

export interface WebSocketLimits {
  /** Maximum number of open sockets. Additional upgrade requests get a 503. */
  readonly socketsMax: number;
  /** Maximum size of a client message. A larger message closes the socket with code 1009. */
  readonly messageBytesMax: number;
  /** Maximum request data buffered for the gateway before the socket is paused. */
  readonly requestBytesMax: number;
  /** Maximum response data buffered for the client before the gateway must wait. */
  readonly answerBytesMax: number;
  /** Ping interval. A client that has not responded by the next ping is disconnected. */
  readonly pingIntervalMs: number;
  /** Grace period for clients to complete the close handshake on shutdown. */
  readonly closeGraceMs: number;
}

export const WEB_SOCKET_DEFAULTS: WebSocketLimits = Object.freeze({
  socketsMax: 10_000,
  messageBytesMax: 4 * 1024 * 1024,
  requestBytesMax: 256 * 1024,
  answerBytesMax: 1024 * 1024,
  pingIntervalMs: 30_000,
  closeGraceMs: 1_000,
});

export interface WebSocketsOptions {
  /** The app's request handler. `environment` describes the connection. */
  readonly fetch: (request: Request, environment: object) => Response | Promise<Response>;
  readonly limits?: Partial<WebSocketLimits>;
  readonly onBug: (error: unknown) => void;
}

/** Close codes from RFC 6455, section 7.4.1. */
const CLOSE_NORMAL = 1000;
const CLOSE_GOING_AWAY = 1001;
const CLOSE_INTERNAL_ERROR = 1011;

/** Whether `request` is a WebSocket upgrade on a supported path. Other requests should be served without an upgrade. */
export function isWebSocketUpgrade(request: IncomingMessage): boolean {
  const path = normalizeGatewayPath(request.url ?? '');
  return request.headers.upgrade?.toLowerCase() === 'websocket' && /^\/(?:v3|kv|console)\//.test(path);
}

export class WebSockets {
  readonly #options: WebSocketsOptions;
  readonly #limits: WebSocketLimits;
  readonly #server: WebSocketServer;
  readonly #openExchanges = new Set<Exchange>();
  #timer: NodeJS.Timeout | undefined;
  #closing = false;

  constructor(options: WebSocketsOptions) {
    this.#options = options;
    this.#limits = { ...WEB_SOCKET_DEFAULTS, ...options.limits };
    this.#server = new WebSocketServer({
      noServer: true,
      maxPayload: this.#limits.messageBytesMax,
      perMessageDeflate: false,
      // In `Bearer, TOKEN`, the second value is a secret rather than a protocol, so it must not be echoed.
      handleProtocols: (protocols) => {
        const [first] = protocols;
        return first?.toLowerCase() === 'bearer' ? first : false;
      },
    });
  }

  get size(): number {
    return this.#openExchanges.size;
  }

  /** Handles the `upgrade` event of an HTTP server that upgrades only if {@link isWebSocketUpgrade}. */
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => socket.destroy());
    if (this.#closing || this.#openExchanges.size >= this.#limits.socketsMax) {
      socket.end('HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
      return;
    }
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      const exchange = new Exchange(webSocket, this.#limits);
      this.#openExchanges.add(exchange);
      this.#timer ??= setInterval(() => this.#ping(), this.#limits.pingIntervalMs);
      this.#timer.unref();
      exchange
        .run(toGatewayRequest(request, exchange), (httpRequest) =>
          this.#options.fetch(httpRequest, { incoming: { socket, url: request.url }, webSocket: true }),
        )
        .catch((error: unknown) => {
          webSocket.close(CLOSE_INTERNAL_ERROR);
          this.#options.onBug(error);
        })
        .finally(() => this.#onEnded(exchange));
    });
  }

  /** Closes all sockets. Clients that have not closed their side after `closeGraceMs` are disconnected. */
  async close(): Promise<void> {
    this.#closing = true;
    const remaining = [...this.#openExchanges];
    const timer = setTimeout(() => {
      for (const exchange of remaining) exchange.terminate();
    }, this.#limits.closeGraceMs);
    await Promise.all(remaining.map((exchange) => exchange.shutDown()));
    clearTimeout(timer);
    this.#server.close();
  }

  #onEnded(exchange: Exchange): void {
    this.#openExchanges.delete(exchange);
    if (this.#openExchanges.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #ping(): void {
    for (const exchange of this.#openExchanges) exchange.ping();
  }
}

/** A single WebSocket connection, which carries one call. */
class Exchange {
  readonly body: ReadableStream<Uint8Array>;
  readonly #socket: WebSocket;
  readonly #limits: WebSocketLimits;
  readonly #disconnectController = new AbortController();
  readonly #closed: Promise<void>;
  #body!: ReadableStreamDefaultController<Uint8Array>;
  #isBodyClosed = false;
  #hasReceivedPong = true;

  constructor(socket: WebSocket, limits: WebSocketLimits) {
    this.#socket = socket;
    this.#limits = limits;
    this.body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#body = controller;
        },
        pull: () => socket.resume(),
        cancel: () => this.#ignoreRequests(),
      },
      { highWaterMark: limits.requestBytesMax, size: (message) => message!.length },
    );
    socket.on('message', (data) => this.#onMessage(data));
    socket.on('pong', () => {
      this.#hasReceivedPong = true;
    });
    // The socket closes after an error, and the close code carries the reason.
    socket.on('error', () => {});
    this.#closed = new Promise((resolve) => {
      socket.once('close', () => {
        this.#endBody();
        this.#disconnectController.abort();
        resolve();
      });
    });
  }

  get signal(): AbortSignal {
    return this.#disconnectController.signal;
  }

  async run(request: Request, fetch: (request: Request) => Response | Promise<Response>): Promise<void> {
    const response = await fetch(request);
    const reader = response.body?.getReader();
    const cancel = () => {
      reader?.cancel().catch(() => {}); // the client has disconnected
    };
    if (this.#disconnectController.signal.aborted) cancel();
    else this.#disconnectController.signal.addEventListener('abort', cancel, { once: true });
    /** Buffered chunks of an incomplete line. */
    let partialLine: Uint8Array[] = [];
    for (;;) {
      const chunk = (await reader?.read())?.value;
      if (chunk === undefined) break;
      let from = 0;
      for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, from)) {
        await this.#send([...partialLine, chunk.subarray(from, end)]);
        partialLine = [];
        from = end + 1;
      }
      if (from < chunk.length) partialLine.push(chunk.subarray(from));
    }
    await this.#send(partialLine);
    this.#socket.close(CLOSE_NORMAL);
    await this.#closed;
  }

  ping(): void {
    // A paused socket cannot receive the pong.
    if (this.#socket.isPaused) return;
    if (this.#hasReceivedPong) this.#socket.ping();
    else this.terminate();
    this.#hasReceivedPong = false;
  }

  shutDown(): Promise<void> {
    this.#socket.close(CLOSE_GOING_AWAY, 'server is shutting down');
    return this.#closed;
  }

  terminate(): void {
    this.#socket.terminate();
  }

  #onMessage(data: RawData): void {
    if (this.#isBodyClosed) return;
    const bytes = Array.isArray(data) ? Buffer.concat(data) : Buffer.from(data as ArrayBuffer);
    this.#body.enqueue(Buffer.concat([bytes, Buffer.of(NEWLINE)]));
    if ((this.#body.desiredSize ?? 0) <= 0) this.#socket.pause();
  }

  /** Called when no more requests are needed. The socket must still be read for control frames. */
  #ignoreRequests(): void {
    this.#isBodyClosed = true;
    this.#socket.resume();
  }

  #endBody(): void {
    if (this.#isBodyClosed) return;
    this.#isBodyClosed = true;
    this.#body.close();
  }

  /** Sends a line of text, unless it is empty. Resolves when there is room for more responses. */
  async #send(parts: readonly Uint8Array[]): Promise<void> {
    const line = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
    if (line.length === 0) return;
    const { signal } = this.#disconnectController;
    const sent = new Promise<void>((resolve) => this.#socket.send(line, { binary: false }, () => resolve()));
    if (this.#socket.bufferedAmount > this.#limits.answerBytesMax && !signal.aborted) await sent;
  }
}

const NEWLINE = 0x0a;

/** Builds the gateway request, which is always a POST. */
function toGatewayRequest(from: IncomingMessage, exchange: Exchange): Request {
  const headers = new Headers();
  for (const name of ['host', 'origin', 'referer', 'authorization'] as const) {
    const value = from.headers[name];
    if (value !== undefined) headers.set(name, value);
  }
  const { cookie } = from.headers;
  if (cookie !== undefined && from.url?.startsWith('/console/')) headers.set('cookie', cookie);
  const token = parseBearerProtocol(from.headers['sec-websocket-protocol']);
  if (token !== undefined) headers.set('authorization', token);
  const { body, signal } = exchange;
  const request = { method: 'POST', headers, body, duplex: 'half', signal };
  return new Request(new URL(from.url ?? '/', 'http://gateway'), request as RequestInit);
}

/**
 * Extracts the token from the subprotocol list (`Bearer, TOKEN`), the only header that pages can set on a WebSocket.
 */
function parseBearerProtocol(protocols: string | undefined): string | undefined {
  const token = protocols?.split(/bearer,/i, 2)[1]?.trim();
  return token === undefined ? undefined : `Bearer ${token}`;
}
