/**
 * The TCP gateway: connects each client to one remote and forwards bytes in both directions, regardless of protocol.
 * remotes.ts selects the remote.
 */
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Logger } from '../../config/log.ts';
import { DIAL_TIMEOUT_MS, type Remote, type Remotes } from './remotes.ts';

export interface GatewayOptions {
  readonly remotes: Remotes;
  readonly log: Logger;
  /** Interval between attempts to reach unavailable remotes. */
  readonly retryDelayMs: number;
  /**
   * Maximum number of concurrent client connections. Additional connections are closed as soon as they are accepted.
   */
  readonly connectionsMax: number;
}

/** Minimum interval between log messages about rejected connections. */
const REJECTION_LOG_INTERVAL_MS = 60_000;

export class Gateway {
  readonly #options: GatewayOptions;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #retryTimer: NodeJS.Timeout | undefined;
  #rejectionLoggedMs = Number.NEGATIVE_INFINITY;
  #rejectedCount = 0;

  constructor(options: GatewayOptions) {
    this.#options = options;
    // A client that has finished sending still expects a response.
    this.#server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true }, (socket) => {
      void this.#serve(socket);
    });
    this.#server.maxConnections = options.connectionsMax;
    this.#server.on('drop', () => this.#onDrop());
  }

  /** Number of open sockets, both client and upstream. */
  get sockets(): number {
    return this.#sockets.size;
  }

  /**
   * Resolves with the address once connections are accepted. Rejects with a RosterError if the address cannot be used.
   */
  async listen(host: string, port: number): Promise<AddressInfo> {
    await this.#options.remotes.probeUnavailable();
    await new Promise<void>((resolve, reject) => {
      // The listener stays attached, because an accept error (such as too many open files) must not crash the process.
      this.#server.on('error', (error) => {
        reject(otherError(GrpcStatus.UNAVAILABLE, `cannot listen on ${host}:${port}: ${error.message}`));
      });
      this.#server.listen(port, host, resolve);
    });
    this.#retryTimer = setInterval(() => void this.#options.remotes.probeUnavailable(), this.#options.retryDelayMs);
    return this.#server.address() as AddressInfo;
  }

  /** Drops all connections, because the gateway cannot tell when the proxied protocol has finished. */
  async close(): Promise<void> {
    clearInterval(this.#retryTimer);
    const closed = new Promise<void>((resolve) => void this.#server.close(() => resolve()));
    for (const socket of [...this.#sockets]) socket.destroy();
    await closed;
  }

  async #serve(client: Socket): Promise<void> {
    this.#track(client);
    const { remotes, log } = this.#options;
    const tried = new Set<Remote>();
    for (let remote = remotes.next(tried); remote !== undefined; remote = remotes.next(tried)) {
      tried.add(remote);
      const upstream = await dial(remote);
      if (client.destroyed) {
        if (!(upstream instanceof Error)) upstream.destroy();
        return;
      }
      if (upstream instanceof Error) remotes.report(remote, upstream);
      else {
        remotes.report(remote);
        this.#track(upstream);
        pipeSockets(client, upstream);
        return;
      }
    }
    log.warn({ tried: [...tried].map(({ name }) => name) }, 'closed a client connection: no endpoint is reachable');
    client.destroy();
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.setKeepAlive(true);
    socket.once('close', () => this.#sockets.delete(socket));
    // The socket closes after any error.
    socket.on('error', () => {});
  }

  #onDrop(): void {
    this.#rejectedCount++;
    if (performance.now() - this.#rejectionLoggedMs < REJECTION_LOG_INTERVAL_MS) return;
    const fields = { 'max-connections': this.#options.connectionsMax, refused: this.#rejectedCount };
    this.#options.log.warn(fields, 'rejected connections: connection limit reached');
    this.#rejectionLoggedMs = performance.now();
    this.#rejectedCount = 0;
  }
}

/** Resolves to a connected socket, or to the connection error. */
function dial({ host, port }: Remote): Promise<Socket | Error> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, allowHalfOpen: true, noDelay: true });
    const timer = setTimeout(
      () => socket.destroy(new Error(`connection timed out after ${DIAL_TIMEOUT_MS} ms`)),
      DIAL_TIMEOUT_MS,
    );
    const onError = (error: Error) => {
      clearTimeout(timer);
      resolve(error);
    };
    socket.once('error', onError);
    socket.once('connect', () => {
      clearTimeout(timer);
      socket.off('error', onError);
      resolve(socket);
    });
  });
}

/**
 * Forwards data in both directions with backpressure. Each direction ends separately; an error such as a reset closes
 * both.
 */
function pipeSockets(a: Socket, b: Socket): void {
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    from.pipe(to);
    from.once('error', () => to.resetAndDestroy());
    from.once('close', () => {
      // If both directions have ended, the other side closes by itself; otherwise close it now.
      if (!to.writableEnded) to.destroy();
    });
  }
}
