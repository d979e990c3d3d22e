/**
 * Simulated watch clients. Each watches a key range on one member and resumes from the next revision on another member,
 * either at random or when its member crashes. watch-check.ts verifies the events.
 */
import type { Prng } from '../../../core/util/prng.ts';
import type { WatchStream } from '../../../core/watch/watch-stream.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { WatchCreateRequest, type WatchResponse } from '../../../core/wire/messages.ts';
import type { Host } from './host.ts';
import type { Member } from './member.ts';
import { WatchLog } from './watch-check.ts';

const NETWORK_DELAY_MS = 2;
const POLL_INTERVAL_MS = 150;
const SLOW_READ_MS = 200;

export class WatchClient {
  readonly log: WatchLog;
  readonly #host: Host;
  readonly #prng: Prng;
  #member: Member | undefined;
  #node: Member['node'];
  #stream: WatchStream | undefined;
  /** Identifies the current stream so that responses from earlier streams can be ignored. */
  #streamGeneration = 0;
  faultsDisabled = false;
  /** Members that can deliver every event, or undefined to allow any member. */
  #allowedMembers: readonly Member[] | undefined;

  constructor(number: number, host: Host, prng: Prng) {
    this.#host = host;
    this.#prng = prng;
    const [key, end] = number % 2 === 0 ? ['\0', '\0'] : ['k0', prng.int(2) === 0 ? '' : 'k3'];
    this.log = new WatchLog(`watcher ${number}`, key!, end!, 1 + prng.int(3));
  }

  start(): void {
    this.#host.time.schedule(this.#prng.float() * POLL_INTERVAL_MS, () => {
      this.#poll();
      this.start();
    });
  }

  /**
   * Restricts the watcher to these cluster members. A member that was removed while down, or that never learned of its
   * addition, has no new events, and real clients would get an error from it.
   */
  restrictTo(members: readonly Member[]): void {
    this.#allowedMembers = members;
  }

  /** Reconnects if the member is down or at random. Otherwise, occasionally requests progress. */
  #poll(): void {
    const isDisallowed = this.#member !== undefined && this.#allowedMembers?.includes(this.#member) === false;
    const isDisconnected = isDisallowed || this.#node === undefined || this.#member?.node !== this.#node;
    if (isDisconnected || (!this.faultsDisabled && this.#prng.int(30) === 0)) {
      this.#host.tally.count('watchResumed');
      this.#reconnect();
    } else if (this.#prng.int(4) === 0) this.#member?.dispatch(() => this.#stream?.requestProgress());
  }

  #reconnect(): void {
    const session = ++this.#streamGeneration;
    const { log } = this;
    const [stream, old] = [this.#stream, this.#member];
    if (stream !== undefined) old?.dispatch(() => stream.close());
    this.#stream = undefined;
    const members = this.#allowedMembers ?? this.#host.members;
    const member = members[this.#prng.int(members.length)]!;
    this.#member = member;
    this.#node = member.node;
    member.dispatch(() => {
      if (member.machine === undefined || session !== this.#streamGeneration) return;
      let isCreated = false;
      const opened = member.machine.hub.openStream({
        send: (response) => {
          isCreated ||= response.created;
          member.schedule(
            NETWORK_DELAY_MS,
            () => session === this.#streamGeneration && this.#handleResponse(response, opened),
          );
          if (!isCreated || this.faultsDisabled || this.#prng.float() >= this.#host.settings.slowReader) return true;
          this.#host.tally.count('watcherSlow');
          member.schedule(SLOW_READ_MS, () => opened.drained());
          return false;
        },
      });
      this.#stream = opened;
      const start_revision = log.next + (this.#host.bug.resumeRevisionOffset ?? 0);
      opened.create({
        ...createDefaultMessage(WatchCreateRequest),
        key: log.key,
        range_end: log.rangeEnd,
        start_revision,
      });
    });
  }

  #handleResponse(response: WatchResponse, stream: WatchStream): void {
    if (this.#host.bug.watchResponse?.(response) === false) return;
    if (response.created) return;
    if (response.canceled) {
      stream.close();
      this.#member = undefined;
      if (response.compact_revision > 0) this.log.recordCompaction(response.compact_revision);
      this.#host.tally.count('watchCompacted');
      return;
    }
    this.#host.tally.count(response.events.length > 0 ? 'watchEvents' : 'watchProgress');
    this.log.recordResponse(response);
  }
}
