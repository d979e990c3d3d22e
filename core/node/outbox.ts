/**
 * Sends messages to members, including this one, which may have become the leader by the time a leader query is sent.
 */

import type { Transport } from './deps.ts';
import type { PeerMessage } from './peer-message.ts';

export class PeerOutbox {
  /** Receives messages addressed to this member. */
  onLoopback: ((message: PeerMessage) => void) | undefined;
  readonly #id: bigint;
  readonly #transport: Transport;

  constructor(id: bigint, transport: Transport) {
    this.#id = id;
    this.#transport = transport;
  }

  send(messages: readonly PeerMessage[]): void {
    const remote = messages.filter(({ to }) => to !== this.#id);
    if (remote.length > 0) this.#transport.send(remote);
    for (const message of messages) if (message.to === this.#id) this.onLoopback?.(message);
  }
}
