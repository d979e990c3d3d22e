/** The subset of an HTTP/2 client session that client/transport/grpc uses. Each data frame carries one gRPC message. */
import { EventEmitter } from 'node:events';
import type { Socket } from './socket.ts';

export type Headers = Readonly<Record<string, string>>;

export type Frame =
  | { readonly type: 'settings' | 'ping' }
  | { readonly type: 'headers' | 'trailers'; readonly id: number; readonly headers: Headers }
  | { readonly type: 'data'; readonly id: number; readonly bytes: Uint8Array }
  | { readonly type: 'end' | 'reset'; readonly id: number };

class Stream extends EventEmitter {
  readonly id: number;
  readonly rstCode = 0;
  writable = true;
  readonly #send: (frame: Frame) => void;

  constructor(id: number, send: (frame: Frame) => void) {
    super();
    this.id = id;
    this.#send = send;
  }

  write(bytes: Uint8Array): void {
    this.#send({ type: 'data', id: this.id, bytes });
  }

  end(bytes?: Uint8Array): void {
    if (!this.writable) return;
    if (bytes !== undefined) this.write(bytes);
    this.writable = false;
    this.#send({ type: 'end', id: this.id });
  }

  close(): void {
    this.#send({ type: 'reset', id: this.id });
    this.destroy();
  }

  destroy(): void {
    this.writable = false;
    process.nextTick(() => this.emit('close'));
  }

  /** There is no flow control: the client buffers any data that arrives while paused. */
  pause(): void {}
  resume(): void {}
}

export class Session extends EventEmitter {
  readonly closed = false;
  destroyed = false;
  readonly #socket: Socket;
  readonly #streams = new Map<number, Stream>();
  readonly #pings: (() => void)[] = [];
  #lastId = 0;

  constructor(socket: Socket) {
    super();
    this.#socket = socket;
    this.#send({ type: 'settings' });
    socket.on('frame', (frame: Frame) => this.#receive(frame));
    socket.on('error', (error) => this.emit('error', error));
    socket.on('close', () => this.destroy());
  }

  request(headers: Headers): Stream {
    if (this.destroyed) throw Object.assign(new Error('closed'), { code: 'ERR_HTTP2_INVALID_SESSION' });
    const stream = new Stream(++this.#lastId, this.#send);
    this.#streams.set(stream.id, stream);
    stream.once('close', () => this.#streams.delete(stream.id));
    this.#send({ type: 'headers', id: stream.id, headers });
    return stream;
  }

  ping(onAck: () => void): boolean {
    this.#pings.push(onAck);
    this.#send({ type: 'ping' });
    return true;
  }

  close(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#socket.destroy();
    for (const stream of this.#streams.values()) stream.destroy();
    process.nextTick(() => this.emit('close'));
  }

  ref(): void {}
  unref(): void {}
  setLocalWindowSize(): void {}

  readonly #send = (frame: Frame): void => this.#socket.send(frame);

  #receive(frame: Frame): void {
    const stream = 'id' in frame ? this.#streams.get(frame.id) : undefined;
    if (frame.type === 'settings') this.emit('remoteSettings');
    else if (frame.type === 'ping') this.#pings.shift()?.();
    else if (frame.type === 'headers') stream?.emit('response', frame.headers);
    else if (frame.type === 'data') stream?.emit('data', frame.bytes);
    else if (frame.type === 'trailers') {
      stream?.emit('trailers', frame.headers);
      stream?.emit('end');
      stream?.destroy();
    }
  }
}
