/**
 * A server-side HTTP/2 connection, from the preface to the final GOAWAY (RFC 9113). Owns the socket, timeouts and
 * shutdown. receiver.ts validates incoming frames, sender.ts writes outgoing frames, and `onStream` handles requests.
 */
import type { Duplex } from 'node:stream';
import { isCertificateMissing, readCommonName } from './common-name.ts';
import {
  CLIENT_PREFACE,
  encodeSettings,
  FrameType,
  Http2ErrorCode,
  INITIAL_WINDOW_BYTES,
  putUint32,
  Setting,
  STREAM_ID_MAX,
} from './frames.ts';
import { FloodGuard } from './guard.ts';
import { type Http2Limits, resolveLimits } from './limits.ts';
import { Receiver, type ReceiverOwner } from './receiver.ts';
import { type ConnectionTotals, Sender } from './sender.ts';
import type { CloseReason, Http2Stream } from './stream.ts';
import { addTickListener, removeTickListener } from './ticker.ts';

/** The request handler of a connection, and overrides of the limits in limits.ts. */
export interface Http2Options extends Partial<Http2Limits> {
  /**
   * Called for each new request; must set `stream.events` before it returns. An exception thrown here is a bug and is
   * not caught.
   */
  readonly onStream: (stream: Http2Stream) => void;
  readonly totals?: ConnectionTotals;
}

/** Why a connection ended. `code` is the error code of the GOAWAY, or NO_ERROR; `text` is a description for logs. */
export interface ConnectionEnd {
  readonly code: Http2ErrorCode;
  readonly text: string;
}

const SHUTDOWN_PING: Uint8Array = Buffer.from('shutdown');
const KEEPALIVE_PING: Uint8Array = Buffer.from('are you?');

export class Http2Connection {
  /** Called once, after the socket has been destroyed. */
  onClose: ((end: ConnectionEnd) => void) | undefined;
  /** Address and port of the peer. */
  readonly remote: string;

  readonly #socket: Duplex;
  readonly #limits: Http2Limits;
  readonly #sender: Sender;
  readonly #receiver: Receiver;
  readonly #startedMs: number;
  #prefaceBytes = 0;

  /** Data has arrived since the last tick. */
  #receivedSinceTick = true;
  /**
   * The count of complete frames when a tick first saw the current partial frame (-1 if there is none), and the time of
   * that tick.
   */
  #partialFrameIndex = -1;
  #partialSinceMs = 0;
  #writtenBytes = 0;
  #lastWriteProgressMs: number;

  #shutdownMs: number | undefined;
  #goawayReceived = false;
  /** No more frames are processed. */
  #ended = false;
  /** Deadline for the peer to read the last frame. Set once that frame is written. */
  #lingerUntilMs: number | undefined;
  #endReason: ConnectionEnd = { code: Http2ErrorCode.NO_ERROR, text: 'closed by the peer' };

  /** Takes over a socket whose next bytes should be the client's preface. */
  constructor(socket: Duplex, options: Http2Options) {
    const limits = resolveLimits(options);
    const nowMs = performance.now();
    this.#socket = socket;
    this.#limits = limits;
    this.#startedMs = nowMs;
    this.#lastWriteProgressMs = nowMs;
    this.remote = formatRemoteAddress(socket);
    const guard = new FloodGuard(limits);
    this.#sender = new Sender(socket, limits, guard, options.totals);
    const owner: ReceiverOwner = {
      remote: this.remote,
      commonName: readCommonName(socket),
      lacksCertificate: isCertificateMissing(socket),
      totals: options.totals,
      onStream: options.onStream,
      fail: (code, text) => this.#fail(code, text),
      onIdle: () => this.#endIfDone(),
      onGoaway: () => {
        this.#goawayReceived = true;
        this.#endIfDone();
      },
      onPingAck: (payload) => {
        if (this.#shutdownMs !== undefined && payload.equals(SHUTDOWN_PING)) this.#sendFinalGoaway();
      },
    };
    this.#receiver = new Receiver(owner, this.#sender, guard, limits, nowMs);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('end', () => this.destroy());
    socket.on('drain', () => this.#onDrain());
    socket.on('error', (error: Error) => {
      this.#recordEndReason(Http2ErrorCode.NO_ERROR, error.message);
      this.destroy();
    });
    socket.on('close', () => this.destroy());
    addTickListener(this);
    this.#sendPreface();
  }

  /** Number of open streams. */
  get streamCount(): number {
    return this.#receiver.streams.size;
  }

  /** Output bytes that the operating system has not accepted yet: queued in streams or buffered in the socket. */
  get queuedBytes(): number {
    return this.#sender.queuedBytes + this.#sender.output.unsentBytes;
  }

  /** Writes pending output now instead of at the end of this event loop iteration. */
  flush(): void {
    this.#sender.output.flush();
  }

  /**
   * Shuts down gracefully (RFC 9113 section 6.8): sends GOAWAY, finishes in-flight requests, rejects new requests and
   * closes after the last stream. A stream that never ends keeps the connection open until `destroy`.
   */
  shutdown(): void {
    if (this.#shutdownMs !== undefined || this.#ended) return;
    this.#recordEndReason(Http2ErrorCode.NO_ERROR, 'shut down');
    this.#shutdownMs = performance.now();
    this.#sendGoaway(STREAM_ID_MAX, Http2ErrorCode.NO_ERROR, 'server is shutting down');
    this.#sender.writeControlFrame(FrameType.PING, 0, SHUTDOWN_PING);
  }

  /** Closes the socket immediately, and all open streams with it. */
  destroy(): void {
    this.#endStreams({ by: 'connection', code: Http2ErrorCode.CANCEL });
    this.#sender.close();
    removeTickListener(this);
    this.#socket.destroy();
    const onClose = this.onClose;
    this.onClose = undefined;
    onClose?.(this.#endReason);
  }

  // ---- input and output

  #receive(chunk: Buffer): void {
    this.#receivedSinceTick = true;
    if (this.#ended) return;
    let at = 0;
    if (this.#prefaceBytes < CLIENT_PREFACE.length) {
      for (; at < chunk.length && this.#prefaceBytes < CLIENT_PREFACE.length; at++) {
        if (chunk[at] !== CLIENT_PREFACE[this.#prefaceBytes++]) {
          this.#fail(Http2ErrorCode.PROTOCOL_ERROR, 'invalid connection preface');
          return;
        }
      }
    }
    this.#receiver.reader.push(chunk, at);
    const { output } = this.#sender;
    if (this.#ended || output.unsentBytes <= this.#limits.outputPauseBytes) return;
    this.flush();
    // Pause until the socket drains: a peer that does not read its responses may not send more requests.
    if (output.blocked) this.#socket.pause();
  }

  #onDrain(): void {
    this.#sender.onDrain();
    if (this.#socket.isPaused()) this.#socket.resume();
  }

  #sendPreface(): void {
    const { maxConcurrentStreams, streamWindowBytes, headerListBytesMax, connectionWindowBytes } = this.#limits;
    const settings = encodeSettings([
      [Setting.MAX_CONCURRENT_STREAMS, maxConcurrentStreams],
      [Setting.INITIAL_WINDOW_SIZE, streamWindowBytes],
      [Setting.MAX_HEADER_LIST_SIZE, headerListBytesMax],
    ]);
    this.#sender.writeControlFrame(FrameType.SETTINGS, 0, settings);
    const increment = connectionWindowBytes - INITIAL_WINDOW_BYTES;
    if (increment > 0) this.#sender.writeUint32Frame(FrameType.WINDOW_UPDATE, 0, increment);
  }

  // ---- shutdown

  #sendGoaway(lastStreamId: number, code: Http2ErrorCode, debug: string): void {
    const text = Buffer.from(debug);
    const payload = Buffer.allocUnsafe(8 + text.length);
    putUint32(payload, putUint32(payload, 0, lastStreamId), code);
    payload.set(text, 8);
    this.#sender.writeControlFrame(FrameType.GOAWAY, 0, payload);
  }

  /**
   * Sends the second GOAWAY. The peer has seen the first, so it can safely send later requests on another connection.
   */
  #sendFinalGoaway(): void {
    const { streams } = this.#receiver;
    if (streams.maxServedId !== STREAM_ID_MAX || this.#ended) return;
    streams.maxServedId = streams.lastId;
    this.#sendGoaway(streams.lastId, Http2ErrorCode.NO_ERROR, 'server is shutting down');
    this.#endIfDone();
  }

  #endIfDone(): void {
    const { streams } = this.#receiver;
    if (this.#ended || streams.size > 0 || !(this.#goawayReceived || streams.maxServedId !== STREAM_ID_MAX)) return;
    this.#close();
  }

  /** Connection error: sends GOAWAY, closes all streams and gives the peer `lingerMs` to read it. */
  #fail(code: Http2ErrorCode, text: string): void {
    if (this.#ended) return;
    this.#recordEndReason(code, text);
    this.#sendGoaway(this.#receiver.streams.lastId, code, text);
    this.#endStreams({ by: 'connection', code });
    this.#close();
  }

  #endStreams(reason: CloseReason): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#receiver.stop();
    for (const stream of this.#receiver.streams.listOpen()) stream.abandon(reason);
  }

  #close(): void {
    this.#ended = true;
    this.#receiver.stop();
    this.flush();
    this.#lingerUntilMs = performance.now() + this.#limits.lingerMs;
    this.#socket.end();
    // Discard further input: closing with unread input would reset the connection, and the GOAWAY would be lost.
    this.#socket.resume();
  }

  #recordEndReason(code: Http2ErrorCode, text: string): void {
    if (!this.#ended) this.#endReason = { code, text };
  }

  // ---- timeouts

  /** Checks all timeouts; called by the ticker. */
  tick(nowMs: number): void {
    this.#receiver.coarseNowMs = nowMs;
    if (this.#lingerUntilMs !== undefined) {
      if (nowMs >= this.#lingerUntilMs) this.destroy();
      return;
    }
    const timeout = this.#findExpiredTimeout(nowMs);
    if (timeout !== undefined) {
      this.#fail(Http2ErrorCode.ENHANCE_YOUR_CALM, timeout);
      return;
    }
    if (this.#isWriteStalled(nowMs)) {
      this.#recordEndReason(Http2ErrorCode.NO_ERROR, 'write timeout: the peer is not reading');
      this.destroy();
      return;
    }
    if (this.#sender.queuedBytes > 0) {
      for (const stream of this.#receiver.streams.listOpen()) {
        // INTERNAL_ERROR, so that gRPC clients treat it as a transport failure and retry.
        if (stream.isStalled(nowMs)) stream.reset(Http2ErrorCode.INTERNAL_ERROR);
      }
    }
    if (this.#shutdownMs !== undefined && nowMs - this.#shutdownMs >= this.#limits.shutdownNoticeMs) {
      this.#sendFinalGoaway();
    }
    this.#checkKeepalive(nowMs);
  }

  /** Describes the timeout that the peer has exceeded while sending its preface, a header block or a frame, if any. */
  #findExpiredTimeout(nowMs: number): string | undefined {
    const limits = this.#limits;
    const { settingsReceived, headerBlock, reader } = this.#receiver;
    if (!settingsReceived && nowMs - this.#startedMs >= limits.prefaceTimeoutMs)
      return 'timeout waiting for the client preface';
    if (headerBlock !== undefined && nowMs - headerBlock.startedMs >= limits.headerTimeoutMs) {
      return 'timeout waiting for the end of a header block';
    }
    if (!reader.hasPartialFrame || reader.frames !== this.#partialFrameIndex) {
      this.#partialFrameIndex = reader.hasPartialFrame ? reader.frames : -1;
      this.#partialSinceMs = nowMs;
      return undefined;
    }
    return nowMs - this.#partialSinceMs >= limits.frameTimeoutMs ? 'timeout waiting for the end of a frame' : undefined;
  }

  #isWriteStalled(nowMs: number): boolean {
    const waiting = this.#socket.writableLength;
    const written = this.#sender.output.flushedBytes - waiting;
    if (waiting === 0 || written !== this.#writtenBytes) {
      this.#writtenBytes = written;
      this.#lastWriteProgressMs = nowMs;
      return false;
    }
    return nowMs - this.#lastWriteProgressMs >= this.#limits.writeStallTimeoutMs;
  }

  #checkKeepalive(nowMs: number): void {
    const { keepalive } = this.#receiver;
    if (this.#receivedSinceTick) {
      this.#receivedSinceTick = false;
      keepalive.recordActivity(nowMs);
      return;
    }
    const verdict = keepalive.check(nowMs);
    if (verdict === 'ping') this.#sender.writeControlFrame(FrameType.PING, 0, KEEPALIVE_PING);
    else if (verdict === 'close') {
      this.#recordEndReason(Http2ErrorCode.NO_ERROR, 'keepalive timeout: no response to a ping');
      this.destroy();
    }
  }
}

function formatRemoteAddress(socket: Duplex): string {
  const { remoteAddress, remotePort } = socket as { remoteAddress?: string; remotePort?: number };
  if (remoteAddress === undefined) return '';
  return remoteAddress.includes(':') ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`;
}
