/** A late-bound transport for the node, which is created before its connections and sends nothing until it starts. */
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { SendUrgency, Transport } from '../../../core/node/world.ts';

export class DeferredTransport implements Transport {
  transport: Transport | undefined;

  send(messages: readonly PeerMessage[], pace?: SendUrgency): void {
    this.transport?.send(messages, pace);
  }
}
