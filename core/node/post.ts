/**
 * Sends messages to members, including this one, which may have become the leader by the time a leader query is sent.
 */
import type { PeerMessage } from './peer-message.ts';
import type { Transport } from './world.ts';

export class Post {
  /** Receives messages addressed to this member. */
  onOwn: ((message: PeerMessage) => void) | undefined;
  readonly #id: bigint;
  readonly #transport: Transport;

  constructor(id: bigint, transport: Transport) {
    this.#id = id;
    this.#transport = transport;
  }

  send(messages: readonly PeerMessage[]): void {
    const others = messages.filter(({ to }) => to !== this.#id);
    if (others.length > 0) this.#transport.send(others);
    for (const message of messages) if (message.to === this.#id) this.onOwn?.(message);
  }
}
