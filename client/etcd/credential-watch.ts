/** Learns that a client's credential has been revoked or has expired, without polling: members then end its streams. */
import { isPermanent, type RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { onAbort } from '../../lib/async/wait.ts';
import { PersistentStream } from '../transport/persistent-stream.ts';
import { type Client, getEndpointSet } from './client.ts';

/** Keeps a stream open until the client is closed or `onRejected` is called. */
export function watchCredential(client: Client, onRejected: (error: RosterError) => void): void {
  const owner = {
    // Members identify a stream's caller by its first message. No lease has this ID, so it needs no permission.
    opened: (): void => void stream.send({ ID: 0n }),
    message: (): void => {},
    broken: (error: RosterError): void => {
      if (!isPermanent(error)) return;
      unsubscribe();
      stream.stop();
      onRejected(error);
    },
  };
  const stream = new PersistentStream(getEndpointSet(client), rpcs.leaseKeepAlive, owner, {});
  stream.start();
  const unsubscribe = onAbort(client.closed, () => stream.stop());
}
