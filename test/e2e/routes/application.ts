/** An application that misbehaves on request. The last path segment selects the behavior. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo, Server, Socket } from 'node:net';
import { WebSocketServer } from 'ws';

export const SLOW_RESPONSE_MS = 60;
/** Usually long enough for an upload to fill the socket buffers. */
const BACKPRESSURE_MS = 200;
/** Gunicorn's is the shortest among common servers. */
export const IDLE_TIMEOUT_MS = 2_000;

/** A request that reached an instance. */
export interface Delivery {
  readonly request: IncomingMessage;
  /** The test continues streams and long polls through this. */
  readonly response: ServerResponse;
  receivedBytes: number;
}

/** The application's answer to a request with this body. */
export const digest = (body: Buffer | string): string => createHash('sha1').update(body).digest('hex');

export class Instance {
  ip!: string;
  port!: number;
  readonly deliveries: Delivery[] = [];
  /** Open connections that have carried a request, unlike those of health checks. */
  readonly usedConnections = new Set<Socket>();
  reuseCount = 0;
  readonly #idleDeadlines = new WeakMap<Socket, number>();
  readonly #webSockets = new WebSocketServer({ noServer: true });
  // Without timeouts, only the proxy closes idle connections.
  readonly #server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) =>
    this.#handle(request, response),
  );

  static async start(listener: Server): Promise<Instance> {
    const instance = new Instance();
    const server = instance.#server.on('upgrade', (request, socket, head) => {
      if (request.headers.upgrade !== 'websocket')
        return void socket.end('HTTP/1.1 418 Unexpected Upgrade\r\nContent-Length: 0\r\n\r\n');
      instance.#webSockets.handleUpgrade(request, socket, head, (peer) => {
        peer.on('message', (message: Buffer) => peer.send(message.toString())).on('error', () => {});
      });
    });
    await once(server.listen(listener), 'listening');
    ({ address: instance.ip, port: instance.port } = server.address() as AddressInfo);
    return instance;
  }

  get isAlive(): boolean {
    return this.#server.listening;
  }

  /** To a proxy, this is indistinguishable from the death of a process. */
  crash(): void {
    this.#server.close().closeAllConnections();
    for (const peer of this.#webSockets.clients) peer.terminate();
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    if (this.usedConnections.has(socket)) this.reuseCount++;
    else this.usedConnections.add(socket.once('close', () => this.usedConnections.delete(socket)));
    if (performance.now() >= (this.#idleDeadlines.get(socket) ?? Number.POSITIVE_INFINITY))
      return void socket.destroy();

    const delivery = { request, response, receivedBytes: 0 };
    this.deliveries.push(delivery);
    const hash = createHash('sha1');
    request.on('data', (chunk: Buffer) => {
      delivery.receivedBytes += chunk.length;
      hash.update(chunk);
    });
    const afterBody = (action: () => void): void => void request.on('end', action);
    const answer = (): void => void response.end(hash.digest('hex'));

    const behaviors: Record<string, () => void> = {
      crash: () => this.crash(),
      drop: () => afterBody(() => socket.destroy()),
      reset: () => afterBody(() => socket.resetAndDestroy()),
      hang: () => {},
      stall: () => request.pause(),
      events: () => response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: first\n\n'),
      lines: () => response.writeHead(200, { 'content-type': 'application/x-ndjson' }).write('"first"\n'),
      slow: () => setTimeout(() => response.writeHead(418).end(), SLOW_RESPONSE_MS),
      early: () => {
        response.flushHeaders();
        request.pause();
        setTimeout(() => request.resume(), BACKPRESSURE_MS);
        afterBody(answer);
      },
      // The worst case of an idle timeout: the connection closes just as the next request arrives.
      'close-idle': () =>
        afterBody(() => {
          this.#idleDeadlines.set(socket, performance.now() + IDLE_TIMEOUT_MS);
          answer();
        }),
    };
    (behaviors[/([^/?]*)(\?|$)/.exec(request.url!)![1]!] ?? (() => afterBody(answer)))();
  }
}
