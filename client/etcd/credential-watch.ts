/** Learns that a client's credential has been revoked or has expired, without polling: members then end its streams. */
import { isPermanent, type RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { onAbort } from '../../lib/host/wait.ts';
import type { EndpointSet } from '../transport/endpoint-set.ts';
import { PersistentStream } from '../transport/persistent-stream.ts';

/** Calls `onRejected` at most once, and not after `signal` has fired. */
export function watchCredential(
  endpoints: EndpointSet,
  signal: AbortSignal,
  onRejected: (error: RosterError) => void,
): void {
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
  const stream = new PersistentStream(endpoints, rpcs.leaseKeepAlive, owner, {});
  stream.start();
  const unsubscribe = onAbort(signal, () => stream.stop());
}
