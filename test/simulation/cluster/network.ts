/**
 * The simulated peer network. It drops, duplicates, delays and reorders messages, and the nemesis can partition it.
 * Messages are encoded as they would be between processes. Neither ordering nor delivery is guaranteed.
 */
import { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import type { Settings } from './settings.ts';
import type { Tally } from './tally.ts';
import type { Timeline } from './timeline.ts';

/** On a cut link, one in this many messages is reported as undeliverable, as it would be on a closed connection. */
const REPORT_UNREACHABLE_ONE_IN = 20;

export class Network {
  /** The number of active cuts on each link, keyed by `from>to`. */
  readonly #cuts = new Map<string, number>();
  readonly #settings: Settings;
  readonly #time: Timeline;
  readonly #tally: Tally;
  readonly #prng: Prng;
  readonly #deliver: (message: PeerMessage) => void;
  /** Called for some of the messages that could not be delivered. */
  onUnreachable: (from: bigint, to: bigint) => void = () => {};
  /** When set, messages are only delayed: no loss, duplication or jitter. */
  reliable = false;
  deliveredCount = 0;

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
      if (this.#prng.int(REPORT_UNREACHABLE_ONE_IN) === 0) this.onUnreachable(message.from, message.to);
      return;
    }
    if (!this.reliable && this.#prng.float() < loss) {
      this.#tally.count('messageLost');
      return;
    }
    this.#scheduleDelivery(bytes);
    if (!this.reliable && this.#prng.float() < duplication) {
      this.#tally.count('messageDoubled');
      this.#scheduleDelivery(bytes);
    }
  }

  #scheduleDelivery(bytes: Uint8Array): void {
    const { delayMs, jitterMs, spike, spikeMs } = this.#settings;
    let delay = delayMs + this.#prng.float() * (this.reliable ? 0 : jitterMs);
    if (!this.reliable && this.#prng.float() < spike) {
      this.#tally.count('messageLate');
      delay += this.#prng.float() * spikeMs;
    }
    this.#time.schedule(delay, () => {
      const message = decode(PeerMessage, bytes);
      // In-flight messages are lost when the link is cut.
      if (this.isCut(message.from, message.to)) this.#tally.count('messageCut');
      else {
        this.deliveredCount++;
        this.#deliver(message);
      }
    });
  }

  isCut(from: bigint, to: bigint): boolean {
    return (this.#cuts.get(`${from}>${to}`) ?? 0) > 0;
  }

  /** Cuts the link in one direction. Returns a function that undoes this cut. */
  cut(from: bigint, to: bigint): () => void {
    const link = `${from}>${to}`;
    this.#cuts.set(link, (this.#cuts.get(link) ?? 0) + 1);
    let healed = false;
    return () => {
      if (!healed) this.#cuts.set(link, (this.#cuts.get(link) ?? 1) - 1);
      healed = true;
    };
  }
}
