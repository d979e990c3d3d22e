/**
 * An outbound connection to one member on one lane. Dials, redials after a failure, and sends queued messages as fast
 * as the socket accepts them. A message waits for at most one dial attempt; Raft resends lost messages.
 */
import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { SendUrgency } from '../../../core/node/deps.ts';
import type { Identity } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import { DurationHistogram } from '../measurements/duration-histogram.ts';
import { type DialedConnection, type DialFailure, dial } from './dial.ts';
import { type ExclusionReason, formatHexId, type HandshakeInfo, type Lane } from './handshake.ts';
import type { PeerLimits } from './limits.ts';
import { OutgoingQueue } from './outgoing-queue.ts';
import { encodeSmallFrame, SMALL_FRAME_BYTES_MAX } from './small-frame.ts';

export interface LinkOptions {
  readonly identity: Identity;
  readonly tls: Tls | undefined;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly to: bigint;
  readonly lane: Lane;
  /** Returns the information that this member currently announces. */
  readonly getHandshakeInfo: () => HandshakeInfo;
  readonly onHandover: (handover: string) => void;
  /** Called when messages have been or will be lost. Never called synchronously from `send`. */
  readonly onLoss: () => void;
  /** Called when the peer reports that this member must stop. */
  readonly onExcluded: (verdict: ExclusionReason) => void;
}

/** RFC 6455 section 7.4.1. */
const GOING_AWAY = 1001;

export class PeerLink {
  sentMessages = 0;
  sentBytes = 0;
  /** Messages dropped before they reached a socket. */
  droppedMessages = 0;
  /** Number of failed dials. */
  dialsFailed = 0;
  /** Number of established connections that were lost. */
  disconnects = 0;
  /** Round-trip time of the last acknowledged ping, or 0 before the first pong. */
  roundTripMs = 0;
  /** Round-trip times of all acknowledged pings, in etcd's buckets. */
  readonly roundTrips = DurationHistogram.exponential(0.1, 16);

  readonly #options: LinkOptions;
  readonly #queue: OutgoingQueue;
  readonly #logFields: { member: string; lane: Lane };
  #urls: readonly string[];
  /** Selects the URL to dial. Incremented when a URL fails. */
  #urlIndex = 0;
  /** The URL of the current dial or connection. */
  #url = '';
  /** Consecutive dials that did not lead to a stable connection. */
  #consecutiveFailures = 0;
  #reportedFailure = '';
  #redialTimer: NodeJS.Timeout | undefined;
  /** Whether the last dial failed, and the next has not begun. */
  #isAwaitingRetry = false;
  #cancelDial: (() => void) | undefined;
  #socket: WebSocket | undefined;
  /** The socket underlying `#socket`. */
  #rawSocket: Socket | undefined;
  #openedAtMs = 0;
  /** Bytes written to the socket but not yet accepted by the kernel. */
  #unwrittenBytes = 0;
  #flushScheduled = false;
  #lingerTimer: NodeJS.Timeout | undefined;
  #lossPending = false;
  #pingSentAtMs: number | undefined;
  #intervalsWithoutPong = 0;
  #closePromise: Promise<void> | undefined;

  constructor(options: LinkOptions, urls: readonly string[]) {
    this.#options = options;
    this.#queue = new OutgoingQueue(options.limits);
    this.#logFields = { member: formatHexId(options.to), lane: options.lane };
    this.#urls = urls;
    this.#dial();
  }

  /** When the connection was opened, as a `performance.now()` timestamp, or undefined if it is not open. */
  get openSinceMs(): number | undefined {
    return this.#socket === undefined ? undefined : this.#openedAtMs;
  }

  /** The URL of the open connection. */
  get openUrl(): string | undefined {
    return this.#socket === undefined ? undefined : this.#url;
  }

  /** Messages and bytes in the queue. */
  get queueSize(): { messages: number; bytes: number } {
    return { messages: this.#queue.length, bytes: this.#queue.bytes };
  }

  /** Queues an encoded message (peer-frame.ts). */
  send(item: Uint8Array, urgent: boolean, pace: SendUrgency = 'soon'): void {
    if (this.#closePromise !== undefined) return;
    const { limits } = this.#options;
    if (item.length > limits.messageBytesMax) {
      this.#options.log.error(
        { ...this.#logFields, bytes: item.length },
        'dropped a message that exceeds the size limit',
      );
      this.#recordLoss(1);
    } else if (urgent && item.length <= limits.urgentMessageBytesMax) {
      if (!this.#queue.pushUrgent(item)) this.droppedMessages++;
    } else if (this.#socket === undefined || !this.#queue.push(item)) this.#recordLoss(1);
    if (pace === 'now') this.#write();
    else if (pace === 'linger') this.#lingerTimer ??= setTimeout(() => this.#onLingerTimeout(), limits.lingerMs);
    else this.#scheduleFlush();
  }

  /** Sets the member's URLs. An open connection is kept if its URL is still in the list. */
  setUrls(urls: readonly string[]): void {
    if (urls.join() === this.#urls.join()) return;
    this.#urls = urls;
    this.#urlIndex = 0;
    this.#consecutiveFailures = 0;
    const idle = this.#socket === undefined && this.#cancelDial === undefined;
    if (!idle && urls.includes(this.#url)) return;
    // The 'close' handler redials.
    if (this.#socket !== undefined) this.#socket.terminate();
    else this.#dial();
  }

  /**
   * Skips the backoff after a failed dial. The backoff after a lost connection remains, or two members that drop each
   * other's connections would redial without pause.
   */
  retryNow(): void {
    if (this.#isAwaitingRetry && this.#closePromise === undefined) this.#dial();
  }

  /**
   * Must be called every `pingIntervalMs`. Counts ticks rather than elapsed time, so that a pause in this process is
   * not mistaken for a peer failure.
   */
  tick(nowMs: number): void {
    const socket = this.#socket;
    if (socket === undefined || this.#closePromise !== undefined) return;
    const { lane, limits } = this.#options;
    const { pingsUnansweredMax, bulkPingsUnansweredMax } = limits;
    if (this.#intervalsWithoutPong >= (lane === 'bulk' ? bulkPingsUnansweredMax : pingsUnansweredMax)) {
      this.#options.log.warn(
        { ...this.#logFields, url: this.#url },
        'peer is not responding to pings; closing the connection',
      );
      socket.terminate();
      return;
    }
    this.#intervalsWithoutPong++;
    if (this.#pingSentAtMs === undefined) {
      this.#pingSentAtMs = nowMs;
      socket.ping();
    }
  }

  /** Sends whatever the connection accepts immediately, then closes it. Terminates it forcibly after `closeGraceMs`. */
  close(): Promise<void> {
    this.#closePromise ??= this.#close();
    return this.#closePromise;
  }

  async #close(): Promise<void> {
    clearTimeout(this.#redialTimer);
    clearTimeout(this.#lingerTimer);
    this.#cancelDial?.();
    const socket = this.#socket;
    if (socket === undefined) return;
    this.#write();
    const closed = new Promise((resolve) => socket.once('close', resolve));
    const timer = setTimeout(() => socket.terminate(), this.#options.limits.closeGraceMs);
    socket.close(GOING_AWAY, 'going away');
    await closed;
    clearTimeout(timer);
  }

  #dial(): void {
    clearTimeout(this.#redialTimer);
    this.#isAwaitingRetry = false;
    this.#cancelDial?.();
    this.#url = this.#urls[this.#urlIndex % this.#urls.length] ?? '';
    const { identity, tls, limits, lane, to, getHandshakeInfo } = this.#options;
    this.#cancelDial = dial(
      { url: this.#url, lane, to, handshakeInfo: getHandshakeInfo() },
      identity,
      tls,
      limits,
      (result) => {
        this.#cancelDial = undefined;
        if ('socket' in result) this.#onOpen(result);
        else this.#onDialFailed(result);
      },
    );
  }

  #onDialFailed(failure: DialFailure): void {
    const { lane, log, onExcluded } = this.#options;
    this.dialsFailed++;
    // Repeated failures and failures on the bulk lane are logged at debug level.
    const level = failure.text === this.#reportedFailure || lane === 'bulk' ? 'debug' : 'warn';
    this.#reportedFailure = failure.text;
    log[level]({ ...this.#logFields, url: this.#url, reason: failure.text }, 'cannot reach peer');
    const discarded = this.#queue.clear();
    if (discarded > 0) this.#recordLoss(discarded);
    this.#isAwaitingRetry = true;
    this.#scheduleRedial(false);
    if (failure.exclusionReason !== undefined) onExcluded(failure.exclusionReason);
  }

  #onOpen({ socket, raw, handover }: DialedConnection): void {
    if (handover !== undefined) this.#options.onHandover(handover);
    this.#socket = socket;
    this.#rawSocket = raw;
    this.#openedAtMs = performance.now();
    this.#unwrittenBytes = 0;
    this.#intervalsWithoutPong = 0;
    this.#pingSentAtMs = undefined;
    this.#reportedFailure = '';
    socket.on('pong', () => {
      this.#intervalsWithoutPong = 0;
      if (this.#pingSentAtMs !== undefined) {
        this.roundTripMs = performance.now() - this.#pingSentAtMs;
        this.roundTrips.observe(this.roundTripMs);
      }
      this.#pingSentAtMs = undefined;
    });
    socket.on('message', () => socket.terminate());
    socket.once('close', (code, reason) => this.#onClose(code, reason.toString()));
    this.#options.log[this.#options.lane === 'bulk' ? 'debug' : 'info'](
      { ...this.#logFields, url: this.#url },
      'connected to peer',
    );
    this.#write();
  }

  #onClose(code: number, reason: string): void {
    this.#socket = undefined;
    if (this.#closePromise !== undefined) return;
    this.disconnects++;
    const { lane, limits, log } = this.#options;
    log[lane === 'bulk' ? 'debug' : 'warn']({ ...this.#logFields, code, reason }, 'lost connection to peer');
    this.#recordLoss(this.#queue.clearBacklog());
    this.#scheduleRedial(performance.now() - this.#openedAtMs >= limits.stableMs);
  }

  /** `wasStable` is true if the last dial produced a stable connection. */
  #scheduleRedial(wasStable: boolean): void {
    const { redialMinMs, redialMaxMs } = this.#options.limits;
    if (wasStable) this.#consecutiveFailures = 0;
    else {
      this.#consecutiveFailures++;
      this.#urlIndex++;
    }
    const rounds = Math.ceil(this.#consecutiveFailures / Math.max(1, this.#urls.length)) - 1;
    const backoffMs = Math.min(redialMaxMs, redialMinMs * 2 ** Math.max(0, rounds));
    this.#redialTimer = setTimeout(() => this.#dial(), backoffMs * (0.5 + Math.random() / 2));
  }

  #recordLoss(messages: number): void {
    this.droppedMessages += messages;
    this.#lossPending = true;
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    process.nextTick(() => {
      this.#flushScheduled = false;
      this.#write();
      if (!this.#lossPending || this.#closePromise !== undefined) return;
      this.#lossPending = false;
      this.#options.onLoss();
    });
  }

  #onLingerTimeout(): void {
    this.#lingerTimer = undefined;
    this.#write();
  }

  /** Keeps the socket buffer small so that urgent messages go out promptly. */
  #write(): void {
    const socket = this.#socket;
    if (socket?.readyState !== WebSocket.OPEN) return;
    while (this.#unwrittenBytes < this.#options.limits.writeHighWaterBytes) {
      const frame = this.#queue.takeFrame();
      if (frame === undefined) {
        // If left running, the timer would shorten the linger time of a later message.
        clearTimeout(this.#lingerTimer);
        this.#lingerTimer = undefined;
        return;
      }
      const { length } = frame.bytes;
      this.sentMessages += frame.messages;
      this.sentBytes += length;
      // At most one such frame can stay in the buffer, so it need not be counted.
      if (length <= SMALL_FRAME_BYTES_MAX && this.#rawSocket!.writableLength === 0) {
        this.#rawSocket!.write(encodeSmallFrame(frame.bytes));
        continue;
      }
      this.#unwrittenBytes += length;
      socket.send(frame.bytes, (error) => {
        if (socket === this.#socket && !error) this.#onWritten(length);
      });
    }
  }

  #onWritten(bytes: number): void {
    // When the kernel buffers are full, they drain only if the peer is reading. That proves liveness as well as a pong
    // does, and the pong may itself be queued behind this data.
    if (this.#unwrittenBytes >= this.#options.limits.writeHighWaterBytes) this.#intervalsWithoutPong = 0;
    this.#unwrittenBytes -= bytes;
    this.#write();
  }
}
