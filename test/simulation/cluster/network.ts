/**
 * The network between members. It loses, duplicates, delays and reorders messages, and can be cut by the nemesis.
 * Messages are encoded, as they are between processes. There is no guarantee about order or delivery.
 */
import { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import type { Settings } from './settings.ts';
import type { Tally } from './tally.ts';
import type { Timeline } from './timeline.ts';

/**
 * On a cut connection, one in this number of messages is reported as undeliverable, as a closed connection would be.
 */
const UNREACHABLE_TOLD = 20;

export class Network {
  /** The number of cuts on each connection, by `from>to`. */
  readonly #cuts = new Map<string, number>();
  readonly #settings: Settings;
  readonly #time: Timeline;
  readonly #tally: Tally;
  readonly #prng: Prng;
  readonly #deliver: (message: PeerMessage) => void;
  /** Called for some of the messages that could not be delivered. */
  onUnreachable: (from: bigint, to: bigint) => void = () => {};
  /** If set, messages are delayed, but nothing else happens to them. */
  calm = false;
  delivered = 0;

  constructor(settings: Settings, time: Timeline, tally: Tally, prng: Prng, deliver: (message: PeerMessage) => void) {
    this.#settings = settings;
    this.#time = time;
    this.#tally = tally;
    this.#prng = prng;
    this.#deliver = deliver;
  }

  send(message: PeerMessage): void {
    const bytes = encode(PeerMessage, message);
    const { loss, duplication } = this.#settings;
    if (this.isCut(message.from, message.to)) {
      this.#tally.count('messageCut');
      if (this.#prng.int(UNREACHABLE_TOLD) === 0) this.onUnreachable(message.from, message.to);
      return;
    }
    if (!this.calm && this.#prng.float() < loss) {
      this.#tally.count('messageLost');
      return;
    }
    this.#post(bytes);
    if (!this.calm && this.#prng.float() < duplication) {
      this.#tally.count('messageDoubled');
      this.#post(bytes);
    }
  }

  #post(bytes: Uint8Array): void {
    const { delayMs, jitterMs, spike, spikeMs } = this.#settings;
    let delay = delayMs + this.#prng.float() * (this.calm ? 0 : jitterMs);
    if (!this.calm && this.#prng.float() < spike) {
      this.#tally.count('messageLate');
      delay += this.#prng.float() * spikeMs;
    }
    this.#time.after(delay, () => {
      const message = decode(PeerMessage, bytes);
      // Messages in transit are lost when the connection is cut.
      if (this.isCut(message.from, message.to)) this.#tally.count('messageCut');
      else {
        this.delivered++;
        this.#deliver(message);
      }
    });
  }

  isCut(from: bigint, to: bigint): boolean {
    return (this.#cuts.get(`${from}>${to}`) ?? 0) > 0;
  }

  /** Cuts the connection in this direction. The returned function removes this cut. */
  cut(from: bigint, to: bigint): () => void {
    const wire = `${from}>${to}`;
    this.#cuts.set(wire, (this.#cuts.get(wire) ?? 0) + 1);
    let mended = false;
    return () => {
      if (!mended) this.#cuts.set(wire, (this.#cuts.get(wire) ?? 1) - 1);
      mended = true;
    };
  }
}
