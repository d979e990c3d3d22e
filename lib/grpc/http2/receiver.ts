/**
 * The receiving half of a connection: validates the client's frames (RFC 9113 sections 5 and 6), maintains the receive
 * windows, and passes requests to their streams. Protocol violations throw a ConnectionError.
 */
import { ConnectionError } from './connection-error.ts';
import { FrameReader, type FrameSink } from './frame-reader.ts';
import {
  Flag,
  FRAME_BYTES_MAX,
  FrameType,
  Http2ErrorCode,
  INITIAL_WINDOW_BYTES,
  readUint31,
  readUint32,
  WINDOW_BYTES_MAX,
} from './frames.ts';
import type { FloodGuard } from './guard.ts';
import { HeaderBlock } from './header-block.ts';
import type { HeaderList } from './header-list.ts';
import { encodeHeaderBlock, HpackDecoder, HpackError } from './hpack.ts';
import { Keepalive } from './keepalive.ts';
import type { Http2Limits } from './limits.ts';
import type { ConnectionTotals, Sender } from './sender.ts';
import { parseSettings } from './settings.ts';
import { type CloseReason, Http2Stream, type StreamOwner } from './stream.ts';
import { StreamTable } from './stream-table.ts';

/** The connection, as seen by its receiver. */
export interface ReceiverOwner {
  readonly remote: string;
  readonly commonName: string | undefined;
  readonly lacksCertificate: boolean;
  readonly totals: ConnectionTotals | undefined;
  onStream(stream: Http2Stream): void;
  /** Ends the connection with an error. */
  fail(code: Http2ErrorCode, text: string): void;
  /** The last open stream has closed. */
  onIdle(): void;
  /** The peer has sent GOAWAY. */
  onGoaway(): void;
  /** The peer has acknowledged a PING; `payload` is its 8 bytes. */
  onPingAck(payload: Buffer): void;
}

const NO_BYTES = new Uint8Array(0);
const HEADERS_TOO_LARGE = encodeHeaderBlock([
  [':status', '431'],
  ['content-length', '0'],
]);

export class Receiver implements FrameSink, StreamOwner {
  readonly sender: Sender;
  readonly guard: FloodGuard;
  readonly keepalive: Keepalive;
  readonly streams: StreamTable;
  coarseNowMs: number;
  /** The client's SETTINGS have arrived. */
  settingsReceived = false;
  /** The header block being assembled, if any. */
  headerBlock: HeaderBlock | undefined;
  readonly reader: FrameReader;

  readonly #owner: ReceiverOwner;
  readonly #limits: Http2Limits;
  readonly #decoder: HpackDecoder;
  #stopped = false;
  #window: number;
  #unannouncedBytes = 0;
  /** Receive window of a new stream: at least the protocol's default until the peer has acknowledged our setting. */
  #streamWindow: number;
  #settingsAcknowledged = false;

  constructor(owner: ReceiverOwner, sender: Sender, guard: FloodGuard, limits: Http2Limits, nowMs: number) {
    this.#owner = owner;
    this.streams = new StreamTable(owner.totals);
    this.sender = sender;
    this.guard = guard;
    this.#limits = limits;
    this.keepalive = new Keepalive(limits, nowMs);
    this.reader = new FrameReader(this, FRAME_BYTES_MAX);
    this.#decoder = new HpackDecoder(limits.headerListBytesMax);
    this.coarseNowMs = nowMs;
    this.#window = limits.connectionWindowBytes;
    this.#streamWindow = Math.max(limits.streamWindowBytes, INITIAL_WINDOW_BYTES);
  }

  get remote(): string {
    return this.#owner.remote;
  }

  get commonName(): string | undefined {
    return this.#owner.commonName;
  }

  get lacksCertificate(): boolean {
    return this.#owner.lacksCertificate;
  }

  /** Ignores all subsequent frames. */
  stop(): void {
    this.#stopped = true;
  }

  /** Called by the FrameReader. */
  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): boolean {
    try {
      if (!this.settingsReceived && (type !== FrameType.SETTINGS || (flags & Flag.ACK) !== 0)) {
        throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'the first frame is not SETTINGS');
      }
      if (
        this.headerBlock !== undefined &&
        (type !== FrameType.CONTINUATION || streamId !== this.headerBlock.streamId)
      ) {
        throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'expected a CONTINUATION frame');
      }
      this.#dispatch(type, flags, streamId, bytes, start, end);
    } catch (error) {
      if (error instanceof ConnectionError) this.#owner.fail(error.code, error.message);
      else if (error instanceof HpackError) this.#owner.fail(Http2ErrorCode.COMPRESSION_ERROR, error.message);
      else throw error;
    }
    return !this.#stopped;
  }

  /** Called by the FrameReader. */
  onOversizedFrame(): void {
    this.#owner.fail(Http2ErrorCode.FRAME_SIZE_ERROR, 'frame larger than SETTINGS_MAX_FRAME_SIZE');
  }

  #dispatch(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    switch (type) {
      case FrameType.DATA:
        this.#onData(flags, streamId, bytes, start, end);
        break;
      case FrameType.HEADERS:
        this.#onHeaders(flags, streamId, bytes, start, end);
        break;
      case FrameType.WINDOW_UPDATE:
        this.#onWindowUpdate(streamId, bytes, start, end);
        break;
      case FrameType.RST_STREAM:
        this.#onReset(streamId, bytes, start, end);
        break;
      case FrameType.PING:
        this.#onPing(flags, streamId, bytes, start, end);
        break;
      case FrameType.SETTINGS:
        this.#onSettings(flags, streamId, bytes, start, end);
        break;
      case FrameType.CONTINUATION:
        this.#onContinuation(flags, bytes, start, end);
        break;
      case FrameType.PRIORITY:
        this.#onPriority(streamId, bytes, start, end);
        break;
      case FrameType.GOAWAY:
        this.#onGoaway(streamId, end - start);
        break;
      case FrameType.PUSH_PROMISE:
        throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'PUSH_PROMISE from a client');
      default: // RFC 9113 section 5.5
        this.guard.chargeControl(1);
    }
  }

  // ---- frames

  #onData(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId === 0) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'DATA on stream 0');
    const flowBytes = end - start;
    if ((flags & Flag.PADDED) !== 0) [start, end] = unpad(bytes, start, end);
    this.#window -= flowBytes;
    if (this.#window < 0) throw new ConnectionError(Http2ErrorCode.FLOW_CONTROL_ERROR, 'connection window exceeded');
    const endStream = (flags & Flag.END_STREAM) !== 0;
    if (end > start) this.guard.recordProgress();
    else if (!endStream) this.guard.chargeControl(1);
    const stream = this.streams.get(streamId);
    if (stream === undefined) {
      this.#onClosedStream(streamId, 'DATA');
      this.returnCredit(flowBytes);
      return;
    }
    stream.receiveWindow -= flowBytes;
    stream.receivedBytes += end - start;
    // No handler consumes padding, so its credit is returned here.
    if (flowBytes > end - start) this.returnCredit(flowBytes - (end - start));
    const { contentLength } = stream.headers;
    let error: Http2ErrorCode | undefined;
    if (stream.requestEnded) error = Http2ErrorCode.STREAM_CLOSED;
    else if (stream.receiveWindow < 0) error = Http2ErrorCode.FLOW_CONTROL_ERROR;
    else if (
      contentLength >= 0 &&
      (endStream ? stream.receivedBytes !== contentLength : stream.receivedBytes > contentLength)
    )
      error = Http2ErrorCode.PROTOCOL_ERROR;
    if (error !== undefined) {
      this.returnCredit(end - start);
      this.#rejectStream(stream, error);
      return;
    }
    if (endStream) stream.requestEnded = true;
    if (end > start) stream.receive(bytes, start, end);
    if (endStream && !stream.closed) stream.events.end();
  }

  #onHeaders(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if ((streamId & 1) === 0)
      throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'HEADERS on a stream id that is not client-initiated');
    if ((flags & Flag.PADDED) !== 0) [start, end] = unpad(bytes, start, end);
    let selfDependent = false;
    if ((flags & Flag.PRIORITY) !== 0) {
      if (end - start < 5)
        throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'HEADERS too short for its priority fields');
      selfDependent = readUint31(bytes, start) === streamId;
      start += 5;
    }
    const endStream = (flags & Flag.END_STREAM) !== 0;
    if ((flags & Flag.END_HEADERS) !== 0) {
      this.#onHeaderList(streamId, this.#decoder.decode(bytes, start, end), endStream, selfDependent);
      return;
    }
    const first = bytes.subarray(start, end);
    this.headerBlock = new HeaderBlock(this.#limits, streamId, endStream, selfDependent, first, performance.now());
  }

  #onContinuation(flags: number, bytes: Buffer, start: number, end: number): void {
    const block = this.headerBlock;
    if (block === undefined) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'CONTINUATION without HEADERS');
    block.add(bytes.subarray(start, end));
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.headerBlock = undefined;
    this.#onHeaderList(block.streamId, this.#decoder.decode(block.join()), block.endStream, block.selfDependent);
  }

  #onHeaderList(streamId: number, list: HeaderList, endStream: boolean, selfDependent: boolean): void {
    if (streamId > this.streams.lastId) {
      this.#openStream(streamId, list, endStream, selfDependent);
      return;
    }
    const stream = this.streams.get(streamId);
    if (stream === undefined) {
      if (!this.streams.mayReceiveLateFrames(streamId) && !this.streams.endedRecently(streamId)) {
        throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'stream ids must increase');
      }
      this.#onClosedStream(streamId, 'HEADERS');
      this.guard.chargeControl(1);
      return;
    }
    const { contentLength } = stream.headers;
    if (stream.requestEnded) this.#rejectStream(stream, Http2ErrorCode.STREAM_CLOSED);
    else if (!endStream || selfDependent || !list.isTrailerSection)
      this.#rejectStream(stream, Http2ErrorCode.PROTOCOL_ERROR);
    else if (contentLength >= 0 && contentLength !== stream.receivedBytes) {
      this.#rejectStream(stream, Http2ErrorCode.PROTOCOL_ERROR);
    } else {
      stream.requestEnded = true;
      stream.events.end();
    }
  }

  /** Opens a stream for a new request (RFC 9113 section 5.1.1). */
  #openStream(streamId: number, list: HeaderList, endStream: boolean, selfDependent: boolean): void {
    this.streams.lastId = streamId;
    if (streamId > this.streams.maxServedId) {
      this.guard.chargeControl(1); // the GOAWAY already told the peer that this stream is ignored
      return;
    }
    const headers = list.request;
    const isFull = this.streams.size >= this.#limits.maxConcurrentStreams || this.streams.isGlobalLimitReached;
    if (isFull) this.#rejectNewStream(streamId, Http2ErrorCode.REFUSED_STREAM);
    else if (list.tooLarge) {
      this.sender.writeHeaders(streamId, HEADERS_TOO_LARGE, true);
      if (!endStream) this.#rejectNewStream(streamId, Http2ErrorCode.NO_ERROR);
    } else if (headers === undefined || selfDependent || (endStream && headers.contentLength > 0)) {
      this.#rejectNewStream(streamId, Http2ErrorCode.PROTOCOL_ERROR);
    } else {
      this.guard.recordProgress();
      const stream = new Http2Stream(this, streamId, headers, this.#streamWindow);
      stream.requestEnded = endStream;
      this.streams.add(stream);
      this.#owner.onStream(stream);
      if (endStream && !stream.closed) stream.events.end();
    }
  }

  #onWindowUpdate(streamId: number, bytes: Buffer, start: number, end: number): void {
    if (end - start !== 4) throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'WINDOW_UPDATE is not 4 bytes');
    this.guard.chargeControl(1);
    const increment = readUint31(bytes, start);
    const sender = this.sender;
    if (streamId === 0) {
      if (increment === 0)
        throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'WINDOW_UPDATE with an increment of 0');
      sender.window += increment;
      if (sender.window > WINDOW_BYTES_MAX) {
        throw new ConnectionError(Http2ErrorCode.FLOW_CONTROL_ERROR, 'connection window above 2^31-1');
      }
      sender.pump();
      return;
    }
    const stream = this.streams.get(streamId);
    if (stream === undefined) this.#assertNotIdle(streamId, 'WINDOW_UPDATE');
    else if (increment === 0) this.#rejectStream(stream, Http2ErrorCode.PROTOCOL_ERROR);
    else if (stream.sendWindow + increment > WINDOW_BYTES_MAX)
      this.#rejectStream(stream, Http2ErrorCode.FLOW_CONTROL_ERROR);
    else stream.adjustSendWindow(increment);
  }

  #onReset(streamId: number, bytes: Buffer, start: number, end: number): void {
    if (end - start !== 4) throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'RST_STREAM is not 4 bytes');
    const stream = this.streams.get(streamId);
    if (stream === undefined) {
      this.#assertNotIdle(streamId, 'RST_STREAM');
      this.guard.chargeControl(1);
      return;
    }
    stream.abandon({ by: 'peer', code: readUint32(bytes, start) });
    this.guard.chargeReset();
  }

  #onPing(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'PING on a stream');
    if (end - start !== 8) throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'PING is not 8 bytes');
    this.guard.chargeControl(1);
    if ((flags & Flag.ACK) !== 0) {
      this.#owner.onPingAck(bytes.subarray(start, end));
      return;
    }
    this.guard.chargeReply();
    this.sender.writeControlFrame(FrameType.PING, Flag.ACK, bytes.subarray(start, end));
    const replied = this.sender.repliedSincePing;
    this.sender.repliedSincePing = false;
    if (!this.keepalive.recordPing(performance.now(), replied, this.streams.size)) {
      throw new ConnectionError(Http2ErrorCode.ENHANCE_YOUR_CALM, 'too_many_pings');
    }
  }

  #onSettings(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    const length = end - start;
    if (streamId !== 0) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'SETTINGS on a stream');
    if ((flags & Flag.ACK) !== 0) {
      if (length !== 0)
        throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'SETTINGS acknowledgement with a payload');
      this.guard.chargeControl(1);
      this.#onSettingsAck();
      return;
    }
    if (length % 6 !== 0)
      throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'SETTINGS is not a multiple of 6 bytes');
    if (length / 6 > this.#limits.settingsEntriesMax) {
      throw new ConnectionError(Http2ErrorCode.ENHANCE_YOUR_CALM, 'too many settings in one frame');
    }
    this.settingsReceived = true;
    const { initialWindow } = parseSettings(bytes, start, end);
    // A window change affects every stream, so its cost grows with the stream count.
    this.guard.chargeControl(1 + length / 6 + (initialWindow === undefined ? 0 : this.streams.size >>> 5));
    if (initialWindow !== undefined) this.#changeInitialWindow(initialWindow);
    this.guard.chargeReply();
    this.sender.writeControlFrame(FrameType.SETTINGS, Flag.ACK, NO_BYTES);
  }

  /** RFC 9113 section 6.9.2: the windows of open streams change by the difference, and may become negative. */
  #changeInitialWindow(initialWindow: number): void {
    const difference = initialWindow - this.sender.initialWindow;
    this.sender.initialWindow = initialWindow;
    if (difference === 0) return;
    for (const stream of this.streams.listOpen()) {
      if (stream.sendWindow + difference > WINDOW_BYTES_MAX) {
        throw new ConnectionError(Http2ErrorCode.FLOW_CONTROL_ERROR, 'stream window above 2^31-1');
      }
      stream.adjustSendWindow(difference);
    }
  }

  /** The peer has acknowledged our stream window, so it now applies even if it is below the default. */
  #onSettingsAck(): void {
    if (this.#settingsAcknowledged) return;
    this.#settingsAcknowledged = true;
    const difference = this.#limits.streamWindowBytes - this.#streamWindow;
    this.#streamWindow = this.#limits.streamWindowBytes;
    if (difference === 0) return;
    for (const stream of this.streams.listOpen()) stream.receiveWindow += difference;
  }

  #onPriority(streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId === 0) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'PRIORITY on stream 0');
    if (end - start !== 5) throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'PRIORITY is not 5 bytes');
    this.guard.chargeControl(1);
    if (readUint31(bytes, start) !== streamId) return;
    const stream = this.streams.get(streamId);
    if (stream === undefined) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'stream depends on itself');
    this.#rejectStream(stream, Http2ErrorCode.PROTOCOL_ERROR);
  }

  #onGoaway(streamId: number, length: number): void {
    if (streamId !== 0) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'GOAWAY on a stream');
    if (length < 8) throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'GOAWAY is less than 8 bytes');
    this.guard.chargeControl(1);
    this.#owner.onGoaway();
  }

  // ---- stream errors

  /**
   * Handles a frame on a closed stream. Frames that were in transit when we reset the stream are allowed (RFC 9113
   * section 5.1).
   */
  #onClosedStream(streamId: number, frameName: string): void {
    this.#assertNotIdle(streamId, frameName);
    if (!this.streams.mayReceiveLateFrames(streamId)) {
      throw new ConnectionError(Http2ErrorCode.STREAM_CLOSED, `${frameName} on a closed stream`);
    }
  }

  #assertNotIdle(streamId: number, frameName: string): void {
    if (!this.streams.wasUsed(streamId)) {
      throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, `${frameName} on an idle stream`);
    }
  }

  /** Resets a stream because of a peer error. This counts as a reset by the peer (CVE-2025-8671). */
  #rejectStream(stream: Http2Stream, code: Http2ErrorCode): void {
    this.guard.chargeReply();
    stream.reset(code);
    this.guard.chargeReset();
  }

  /** Like {@link #rejectStream}, for a request that has no stream object yet. */
  #rejectNewStream(streamId: number, code: Http2ErrorCode): void {
    this.guard.chargeReply();
    this.sender.writeUint32Frame(FrameType.RST_STREAM, streamId, code);
    this.streams.rememberReset(streamId);
    this.guard.chargeReset();
  }

  // ---- StreamOwner

  /**
   * Returns bytes to the connection's receive window. Sends WINDOW_UPDATE once half of the window has been returned.
   */
  returnCredit(bytes: number): void {
    this.#unannouncedBytes += bytes;
    if (this.#unannouncedBytes * 2 < this.#limits.connectionWindowBytes || this.#stopped) return;
    this.#window += this.#unannouncedBytes;
    this.sender.writeUint32Frame(FrameType.WINDOW_UPDATE, 0, this.#unannouncedBytes);
    this.#unannouncedBytes = 0;
  }

  onStreamClosed(stream: Http2Stream, reason: CloseReason, reset: boolean): void {
    this.streams.remove(stream.id, reset);
    if (reason.by === 'complete') this.guard.onStreamCompleted();
    if (this.streams.size === 0) this.#owner.onIdle();
  }
}

/** The start and end of the payload without its padding (RFC 9113 section 6.1). */
function unpad(bytes: Buffer, start: number, end: number): [start: number, end: number] {
  if (start === end) throw new ConnectionError(Http2ErrorCode.FRAME_SIZE_ERROR, 'padded frame without a pad length');
  const unpadded = end - bytes[start]!;
  if (unpadded <= start) throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'padding longer than the frame');
  return [start + 1, unpadded];
}
