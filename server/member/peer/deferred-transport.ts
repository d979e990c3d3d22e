/** A late-bound transport for the node, which is created before its connections and sends nothing until it starts. */

import type { SendUrgency, Transport } from '../../../core/node/deps.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';

export class DeferredTransport implements Transport {
  transport: Transport | undefined;

  send(messages: readonly PeerMessage[], pace?: SendUrgency): void {
    this.transport?.send(messages, pace);
  }
}
