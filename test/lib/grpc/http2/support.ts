/**
 * An HTTP/2 client on an in-memory socket. Tests control which bytes arrive, how they are split and whether the client
 * reads, and can inspect every frame that the server sends.
 */
import { Duplex } from 'node:stream';
import { type ConnectionEnd, Http2Connection, type Http2Options } from '../../../../lib/grpc/http2/connection.ts';
import { FrameReader } from '../../../../lib/grpc/http2/frame-reader.ts';
import {
  CLIENT_PREFACE,
  encodeFrame,
  encodeSettings,
  Flag,
  FrameType,
  Http2ErrorCode,
  putUint32,
  readUint32,
} from '../../../../lib/grpc/http2/frames.ts';
import type { HeaderField, HeaderList } from '../../../../lib/grpc/http2/header-list.ts';
import { encodeHeaderBlock, HpackDecoder } from '../../../../lib/grpc/http2/hpack.ts';
import type { CloseReason, Http2Stream, StreamEvents } from '../../../../lib/grpc/http2/stream.ts';

export interface ReceivedFrame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

/** Waits for all pending work that does not depend on a timer. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** The server's side of the socket. */
class MemorySocket extends Duplex {
  readonly onWrite: (chunk: Buffer, done: () => void) => void;
  readonly onFinal: () => void;

  constructor(onWrite: (chunk: Buffer, done: () => void) => void, onFinal: () => void) {
    super();
    this.onWrite = onWrite;
    this.onFinal = onFinal;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.onWrite(chunk, done);
  }

  override _final(done: () => void): void {
    this.onFinal();
    done();
  }
}

const clients = new Set<Client>();

/** Call in afterEach. An open connection would keep the shared ticker running on this test's clock. */
export function destroyClients(): void {
  for (const client of clients) client.destroy();
  clients.clear();
}

export class Client {
  readonly socket: MemorySocket;
  readonly connection: Http2Connection;
  readonly frames: ReceivedFrame[] = [];
  readonly streams: Http2Stream[] = [];
  /** Number of times the server has written to the socket. */
  writes = 0;
  /** Whether the server has closed its side. */
  finished = false;
  ended: ConnectionEnd | undefined;
  /** While false, the server's writes stay pending. */
  reading = true;
  #pendingWrites: (() => void)[] = [];
  readonly #decoder = new HpackDecoder(1 << 20);

  constructor(options: Partial<Http2Options> = {}) {
    clients.add(this);
    const reader = new FrameReader(
      {
        onFrame: (type, flags, streamId, bytes, start, end) => {
          this.frames.push({ type, flags, streamId, payload: Buffer.from(bytes.subarray(start, end)) });
          return true;
        },
        onOversizedFrame: () => {
          throw new Error('the server sent a frame that is too large');
        },
      },
      16_384,
    );
    this.socket = new MemorySocket(
      (chunk, done) => {
        this.writes++;
        reader.push(Buffer.from(chunk));
        if (this.reading) done();
        else this.#pendingWrites.push(done);
      },
      () => {
        this.finished = true;
      },
    );
    const onStream = options.onStream ?? respondOk;
    this.connection = new Http2Connection(this.socket, {
      ...options,
      onStream: (stream) => {
        this.streams.push(stream);
        onStream(stream);
      },
    });
    this.connection.onClose = (end) => {
      this.ended = end;
    };
  }

  /** Completes the pending writes and resumes reading. */
  resumeReading(): void {
    this.reading = true;
    for (const done of this.#pendingWrites.splice(0)) done();
  }

  /** Delivers the bytes as a single chunk and waits until the server has processed them. */
  async send(...parts: Uint8Array[]): Promise<void> {
    this.socket.push(Buffer.concat(parts));
    await settle();
  }

  /** Sends the connection preface and settings, and acknowledges the server's settings. */
  async handshake(settings: readonly (readonly [number, number])[] = []): Promise<void> {
    await this.send(CLIENT_PREFACE, encodeFrame(FrameType.SETTINGS, 0, 0, encodeSettings(settings)));
    await this.send(encodeFrame(FrameType.SETTINGS, Flag.ACK, 0, new Uint8Array(0)));
    this.frames.length = 0;
  }

  filterFrames(type: number): ReceivedFrame[] {
    return this.frames.filter((received) => received.type === type);
  }

  /** The error code name of the last GOAWAY frame. */
  get goaway(): string | undefined {
    const last = this.filterFrames(FrameType.GOAWAY).at(-1);
    return last && formatErrorCode(readUint32(last.payload, 4));
  }

  get goawayDebug(): string | undefined {
    return this.filterFrames(FrameType.GOAWAY).at(-1)?.payload.toString('latin1', 8);
  }

  /** RST_STREAM frames as `id CODE`. */
  get resets(): string[] {
    return this.filterFrames(FrameType.RST_STREAM).map(
      (received) => `${received.streamId} ${formatErrorCode(readUint32(received.payload, 0))}`,
    );
  }

  /** Returns the response body received on a stream. */
  body(streamId: number): Buffer {
    return Buffer.concat(
      this.filterFrames(FrameType.DATA).flatMap((received) =>
        received.streamId === streamId ? [received.payload] : [],
      ),
    );
  }

  /**
   * Returns the header sections sent on a stream. The decoder needs no state, because the server does not use the
   * dynamic table.
   */
  headers(streamId: number): HeaderList[] {
    const lists: HeaderList[] = [];
    let block: Buffer[] = [];
    for (const received of this.frames) {
      if (received.streamId !== streamId) continue;
      if (received.type !== FrameType.HEADERS && received.type !== FrameType.CONTINUATION) continue;
      block.push(received.payload);
      if ((received.flags & Flag.END_HEADERS) === 0) continue;
      lists.push(this.#decoder.decode(Buffer.concat(block)));
      block = [];
    }
    return lists;
  }

  status(streamId: number): string | undefined {
    return this.headers(streamId)[0]?.get(':status');
  }

  destroy(): void {
    this.connection.destroy();
  }
}

export function formatErrorCode(code: number): string {
  return (
    Object.keys(Http2ErrorCode).find((name) => Http2ErrorCode[name as keyof typeof Http2ErrorCode] === code) ??
    `${code}`
  );
}

/** Responds with 200 `ok` once the request is complete. */
export function respondOk(stream: Http2Stream): void {
  recordStream(stream, {
    end: () => {
      stream.sendHeaders([[':status', '200']]);
      stream.sendData(Buffer.from('ok'), true);
    },
  });
}

export interface RecordedStream {
  body: Buffer[];
  ended: boolean;
  drains: number;
  reason: CloseReason | undefined;
  closes: number;
}

/** Installs a handler that consumes the body and records all events. */
export function recordStream(stream: Http2Stream, overrides: Partial<StreamEvents> = {}): RecordedStream {
  const seen: RecordedStream = { body: [], ended: false, drains: 0, reason: undefined, closes: 0 };
  stream.events = {
    data: (bytes, start, end) => {
      seen.body.push(Buffer.from(bytes.subarray(start, end)));
      if (overrides.data === undefined) stream.markConsumed(end - start);
      else overrides.data(bytes, start, end);
    },
    end: () => {
      seen.ended = true;
      overrides.end?.();
    },
    drain: () => {
      seen.drains++;
      overrides.drain?.();
    },
    close: (reason) => {
      seen.reason = reason;
      seen.closes++;
      overrides.close?.(reason);
    },
  };
  return seen;
}

// Frames

export const hex = (text: string): Buffer => Buffer.from(text.replace(/[\s|]/g, ''), 'hex');

export const REQUEST: readonly HeaderField[] = [
  [':method', 'GET'],
  [':scheme', 'http'],
  [':path', '/'],
  [':authority', 'test'],
];

export const POST: readonly HeaderField[] = [[':method', 'POST'], ...REQUEST.slice(1)];

export function headers(
  streamId: number,
  fields: readonly HeaderField[] = REQUEST,
  flags: number = Flag.END_STREAM | Flag.END_HEADERS,
): Buffer {
  return encodeFrame(FrameType.HEADERS, flags, streamId, encodeHeaderBlock(fields));
}

/** Builds a HEADERS frame that leaves the request stream open. */
export const open = (streamId: number, fields: readonly HeaderField[] = POST): Buffer =>
  headers(streamId, fields, Flag.END_HEADERS);

export const data = (streamId: number, payload: string | Uint8Array, endStream = false): Buffer =>
  encodeFrame(FrameType.DATA, endStream ? Flag.END_STREAM : 0, streamId, Buffer.from(payload));

export function uint32Frame(type: number, streamId: number, value: number): Buffer {
  const payload = Buffer.alloc(4);
  putUint32(payload, 0, value);
  return encodeFrame(type, 0, streamId, payload);
}

export const windowUpdate = (streamId: number, bytes: number): Buffer =>
  uint32Frame(FrameType.WINDOW_UPDATE, streamId, bytes);
export const rst = (streamId: number, code: number = Http2ErrorCode.CANCEL): Buffer =>
  uint32Frame(FrameType.RST_STREAM, streamId, code);
export const ping = (payload = 'abcdefgh', flags = 0): Buffer =>
  encodeFrame(FrameType.PING, flags, 0, Buffer.from(payload));
export const settings = (entries: readonly (readonly [number, number])[]): Buffer =>
  encodeFrame(FrameType.SETTINGS, 0, 0, encodeSettings(entries));
