/**
 * The gateway's upstream endpoints. Selects among the available remotes with the lowest priority value by weighted
 * round robin, and probes the unavailable ones.
 */
import { connect as connectTcp } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { buildServerNameOptions } from '../../../lib/tls/server-name.ts';
import { buildTrustOptions } from '../../../lib/tls/trust-anchors.ts';

export interface RemoteAddress {
  readonly host: string;
  readonly port: number;
  /** Remotes with the lowest value are used as long as one of them is available. */
  readonly priority: number;
  /**
   * Relative share of connections among remotes with the same priority. A weight of 0 gets almost none if other remotes
   * have a weight.
   */
  readonly weight: number;
}

/**
 * TLS requirements that a remote must meet before it is used: a certificate signed by `ca` for `serverName`, or for its
 * own host.
 */
export interface TlsVerification {
  /** PEM-encoded; undefined to use the system CAs. */
  readonly ca: string | undefined;
  readonly serverName: string | undefined;
}

export interface Remote extends RemoteAddress {
  readonly name: string;
  alive: boolean;
  /** Accumulated share, for the weighted round robin. */
  credit: number;
}

/** Timeout for one connection attempt. */
export const DIAL_TIMEOUT_MS = 5000;
/** A remote with weight 1 gets this many times the share of a remote with weight 0. */
const WEIGHT_UNIT = 100;

export class Remotes {
  readonly all: readonly Remote[];
  readonly #verification: TlsVerification | undefined;
  readonly #onChange: (remote: Remote, error: Error | undefined) => void;

  /** If `verification` is set, no remote is used until it has been verified. */
  constructor(
    addresses: readonly RemoteAddress[],
    verification: TlsVerification | undefined,
    onChange: (remote: Remote, error: Error | undefined) => void,
  ) {
    this.all = addresses.map((address) => ({
      ...address,
      name: `${address.host.includes(':') ? `[${address.host}]` : address.host}:${address.port}`,
      alive: verification === undefined,
      credit: 0,
    }));
    this.#verification = verification;
    this.#onChange = onChange;
  }

  /**
   * Returns the next untried remote. Unavailable remotes are a last resort, and are never used if TLS verification is
   * enabled.
   */
  next(tried: ReadonlySet<Remote>): Remote | undefined {
    const untried = this.all.filter((remote) => !tried.has(remote));
    const alive = untried.filter((remote) => remote.alive);
    if (alive.length > 0) return selectByWeight(alive);
    return this.#verification === undefined ? selectByWeight(untried) : undefined;
  }

  /** Records the result of a connection attempt; it succeeded if there is no `error`. */
  report(remote: Remote, error?: Error): void {
    const alive = error === undefined;
    if (remote.alive === alive) return;
    remote.alive = alive;
    this.#onChange(remote, error);
  }

  /** Probes the unavailable remotes. Never rejects. */
  async probeUnavailable(): Promise<void> {
    const dead = this.all.filter((remote) => !remote.alive);
    await Promise.all(
      dead.map(async (remote) => {
        const error = await this.#probe(remote);
        if (error === undefined) this.report(remote);
        else if (this.#verification !== undefined) this.#onChange(remote, error);
      }),
    );
  }

  #probe({ host, port }: Remote): Promise<Error | undefined> {
    const verification = this.#verification;
    return new Promise((resolve) => {
      const socket =
        verification === undefined
          ? connectTcp({ host, port })
          : connectTls({
              host,
              port,
              ...(verification.ca === undefined ? {} : buildTrustOptions(verification.ca)),
              ...buildServerNameOptions(verification.serverName ?? host),
            });
      const settle = (error?: Error) => {
        resolve(error);
        socket.destroy();
      };
      socket.setTimeout(DIAL_TIMEOUT_MS, () => settle(new Error(`connection timed out after ${DIAL_TIMEOUT_MS} ms`)));
      socket.once(verification === undefined ? 'connect' : 'secureConnect', () => settle());
      socket.on('error', settle);
    });
  }
}

/** Smooth weighted round robin among the remotes with the lowest priority: each gets its share, spread evenly. */
function selectByWeight(remotes: readonly Remote[]): Remote | undefined {
  if (remotes.length === 0) return undefined;
  const best = Math.min(...remotes.map(({ priority }) => priority));
  const candidates = remotes.filter(({ priority }) => priority === best);
  let total = 0;
  let chosen = candidates[0]!;
  for (const remote of candidates) {
    const share = remote.weight * WEIGHT_UNIT || 1;
    remote.credit += share;
    total += share;
    if (remote.credit > chosen.credit) chosen = remote;
  }
  chosen.credit -= total;
  return chosen;
}
