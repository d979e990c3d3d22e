/**
 * An inbound connection from a peer. Decodes its frames and delivers the messages after verifying their sender and
 * recipient. Sends only pongs and a close frame.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { RosterError } from '../../../core/errors.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Logger } from '../../config/log.ts';
import { type AcceptedHandshake, formatHexId, type Lane } from './handshake.ts';
import type { PeerLimits } from './limits.ts';
import { decodeFrame } from './peer-frame.ts';

/** Per-member totals since startup. */
export interface ReceivedCounters {
  receivedMessages: number;
  receivedBytes: number;
  /** Invalid frames and messages with the wrong sender or recipient. Each one closes its connection. */
  receiveFailures: number;
}

export interface IncomingOptions {
  readonly selfId: bigint;
  readonly counters: ReceivedCounters;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly onMessages: (messages: readonly PeerMessage[]) => void;
}

/** RFC 6455 section 7.4.1. Codes from 4000 up are specific to Roster. */
export const CloseCode = {
  GOING_AWAY: 1001,
  UNSUPPORTED: 1003,
  INVALID: 1007,
  POLICY: 1008,
  REPLACED: 4009,
  REMOVED: 4010,
} as const;

export class IncomingConnection {
  readonly from: bigint;
  readonly lane: Lane;
  /** URLs at which the member can be reached. */
  readonly peerUrls: readonly string[];
  readonly #options: IncomingOptions;
  readonly #socket: WebSocket;
  readonly #rawSocket: Socket;
  /** Bytes read as of the last tick, and the number of consecutive ticks without new data. */
  #bytesRead = 0;
  #idleIntervals = 0;
  #closeTimer: NodeJS.Timeout | undefined;

  constructor(accepted: AcceptedHandshake, socket: WebSocket, raw: Socket, options: IncomingOptions) {
    this.from = accepted.from;
    this.lane = accepted.lane;
    this.peerUrls = accepted.peerUrls;
    this.#socket = socket;
    this.#rawSocket = raw;
    this.#options = options;
    socket.on('message', (data, isBinary) => this.#onFrame(data as Buffer, isBinary));
    // An invalid or oversized WebSocket frame. ws has already sent the close code.
    socket.on('error', (error) => this.#reject(CloseCode.INVALID, error.message));
    socket.once('close', () => clearTimeout(this.#closeTimer));
  }

  /** Calls `closed` once the connection has closed. */
  onClose(closed: () => void): void {
    this.#socket.once('close', closed);
  }

  /** Must be called every `pingIntervalMs`, the interval at which the dialing member pings. */
  tick(): void {
    const { bytesRead } = this.#rawSocket;
    this.#idleIntervals = bytesRead === this.#bytesRead ? this.#idleIntervals + 1 : 0;
    this.#bytesRead = bytesRead;
    if (this.#idleIntervals < this.#options.limits.silentIntervalsMax) return;
    this.#options.log.warn(
      { member: formatHexId(this.from), lane: this.lane },
      'peer is unresponsive; closing its incoming connection',
    );
    this.#socket.terminate();
  }

  /** Stops accepting frames and closes the connection with a reason. Terminates it forcibly after `closeGraceMs`. */
  end(code: number, reason: string): void {
    if (this.#closeTimer !== undefined) return;
    this.#closeTimer = setTimeout(() => this.#socket.terminate(), this.#options.limits.closeGraceMs);
    this.#socket.close(code, reason);
  }

  #onFrame(data: Buffer, isBinary: boolean): void {
    if (this.#closeTimer !== undefined) return;
    if (!isBinary) {
      this.#reject(CloseCode.UNSUPPORTED, 'unexpected text frame');
      return;
    }
    let messages: PeerMessage[];
    try {
      messages = decodeFrame(data, this.#options.limits.frameMessagesMax);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      this.#reject(CloseCode.INVALID, error.message);
      return;
    }
    const { counters, onMessages } = this.#options;
    counters.receivedBytes += data.length;
    const firstInvalid = messages.findIndex((message) => !this.#hasValidAddresses(message));
    const valid = firstInvalid < 0 ? messages : messages.slice(0, firstInvalid);
    counters.receivedMessages += valid.length;
    onMessages(valid);
    if (firstInvalid >= 0) this.#reject(CloseCode.POLICY, 'message has the wrong sender or recipient');
  }

  #hasValidAddresses({ from, to, raft }: PeerMessage): boolean {
    if (from !== this.from || to !== this.#options.selfId) return false;
    return raft === undefined || (raft.from === from && raft.to === to);
  }

  #reject(code: number, reason: string): void {
    if (this.#closeTimer !== undefined) return;
    const { counters, log } = this.#options;
    counters.receiveFailures++;
    log.warn(
      { member: formatHexId(this.from), lane: this.lane, reason },
      'received invalid data from peer; closing the connection',
    );
    this.end(code, reason.slice(0, 100));
  }
}
