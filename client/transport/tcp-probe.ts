/** Checks whether an address accepts TCP connections. */
import { connect } from 'node:net';
import { onAbort } from '../../lib/async/wait.ts';
import { isForbiddenAddress } from '../../lib/net/forbidden-address.ts';
import { findLocalError } from '../../lib/net/local-errors.ts';
import type { ProbeResult } from '../../model/holds/catalog-state.ts';

/** Long enough for two SYN retransmissions, so that a single lost packet does not hide an instance. */
const PROBE_TIMEOUT_MS = 3_500;

/** Resolves with undefined if the probe could not be performed. */
export type ConnectProbe = (ip: string, port: number, signal: AbortSignal) => Promise<ProbeResult | undefined>;

export const probeAnyAddress: ConnectProbe = (host, port, signal) =>
  new Promise((resolve) => {
    const socket = connect({ host, port }).unref();
    let unsubscribe = (): void => {};
    const finish = (result: ProbeResult | undefined): void => {
      clearTimeout(timer);
      unsubscribe();
      socket.destroy();
      resolve(result);
    };
    // After a process stall, timers fire before sockets are polled, so give the socket one more chance.
    const timer = setTimeout(() => setImmediate(finish, 'timeout'), PROBE_TIMEOUT_MS).unref();
    socket.on('connect', () => finish('open'));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (findLocalError(error) !== undefined) finish(undefined);
      else finish(error.code === 'ECONNREFUSED' ? 'refused' : 'timeout');
    });
    unsubscribe = onAbort(signal, () => finish(undefined));
  });

/**
 * Anyone with write permission controls these addresses, so link-local and metadata addresses are never probed or held.
 */
export const probeTcp: ConnectProbe = async (ip, port, signal) =>
  isForbiddenAddress(ip) ? 'refused' : probeAnyAddress(ip, port, signal);
