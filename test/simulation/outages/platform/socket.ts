/** The subset of `net.Socket` that clients, health checks and probes use. */
import { EventEmitter } from 'node:events';
import { canReach, computeLatencyMs, findListener, type Peer, Pipe, RETRANSMIT_MS } from './network.ts';
import { currentProcess } from './scheduler.ts';

interface Target {
  readonly host: string;
  readonly port: number;
  readonly timeout?: number;
  readonly signal?: AbortSignal;
}

export class Socket extends EventEmitter implements Peer {
  readonly process = currentProcess();
  destroyed = false;
  #outputPipe: Pipe | undefined;
  #timeout: NodeJS.Timeout | undefined;
  readonly #onExit = () => this.#outputPipe?.close();

  constructor(target: Target) {
    super();
    this.process.schedule(computeLatencyMs(this.process.host, target.host), () => this.#connect(target));
    if (target.timeout !== undefined) this.setTimeout(target.timeout);
    target.signal?.addEventListener('abort', () => this.destroy(createSocketError('ABORT_ERR', target)));
  }

  send(frame: unknown): void {
    this.#outputPipe?.send(frame);
  }

  receive(frame: unknown): void {
    if (!this.destroyed) this.emit('frame', frame);
  }

  onPeerClosed(): void {
    this.destroy();
  }

  destroy(error?: Error): this {
    if (this.destroyed) return this;
    this.destroyed = true;
    clearTimeout(this.#timeout);
    this.#outputPipe?.close();
    this.process.exitCallbacks.delete(this.#onExit);
    process.nextTick(() => {
      if (error !== undefined) this.emit('error', error);
      this.emit('close');
    });
    return this;
  }

  end(): this {
    return this.destroy();
  }

  setTimeout(ms: number, listener?: () => void): this {
    clearTimeout(this.#timeout);
    if (listener !== undefined) this.once('timeout', listener);
    if (ms > 0) this.#timeout = setTimeout(() => this.emit('timeout'), ms);
    return this;
  }

  /** No simulated server reads bytes. */
  readonly write = (): boolean => true;
  readonly setNoDelay = (): this => this;
  readonly resume = (): this => this;
  readonly unref = (): this => this;

  #connect(target: Target): void {
    const { host } = this.process;
    if (this.destroyed) return;
    if (!canReach(host, target.host)) {
      this.process.schedule(RETRANSMIT_MS, () => this.#connect(target));
      return;
    }
    const accept = findListener(target.host, target.port);
    if (accept === undefined) {
      this.destroy(createSocketError('ECONNREFUSED', target));
      return;
    }
    const toClient = new Pipe(target.host, host);
    toClient.to = this;
    this.#outputPipe = new Pipe(host, target.host);
    this.#outputPipe.to = accept(toClient);
    this.process.exitCallbacks.add(this.#onExit);
    this.emit('connect');
  }
}

function createSocketError(code: string, { host, port }: Target): Error {
  return Object.assign(new Error(`connect ${code} ${host}:${port}`), { code });
}
