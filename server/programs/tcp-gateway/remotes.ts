/**
 * The remotes of the gateway. Selects the next one: available, with the lowest priority, in turn by weight. Probes the
 * unavailable ones.
 */
import { connect as connectTcp, isIP } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { trustOptions } from '../../../lib/host/trust-anchors.ts';

export interface RemoteAddress {
  readonly host: string;
  readonly port: number;
  /** Remotes with the lowest value are used as long as one of them is available. */
  readonly priority: number;
  /** Share of the connections among remotes of the same priority. 0: almost none if others have a weight. */
  readonly weight: number;
}

/**
 * What a remote must present before it is used: a certificate for `serverName`, or for its own host, that `ca` has
 * signed.
 */
export interface Proof {
  /** PEM; undefined: the system's authorities. */
  readonly ca: string | undefined;
  readonly serverName: string | undefined;
}

export interface Remote extends RemoteAddress {
  readonly name: string;
  alive: boolean;
  /** Accumulated share, for the weighted round robin. */
  credit: number;
}

/** Time limit for one connection attempt. */
export const DIAL_TIMEOUT_MS = 5000;
/** Ratio of a weight of 1 to a weight of 0. */
const WEIGHT_UNIT = 100;

export class Remotes {
  readonly all: readonly Remote[];
  readonly #proof: Proof | undefined;
  readonly #onChange: (remote: Remote, error: Error | undefined) => void;

  /** With `proof`, no remote is used before it has been verified. */
  constructor(
    addresses: readonly RemoteAddress[],
    proof: Proof | undefined,
    onChange: (remote: Remote, error: Error | undefined) => void,
  ) {
    this.all = addresses.map((address) => ({
      ...address,
      name: `${address.host.includes(':') ? `[${address.host}]` : address.host}:${address.port}`,
      alive: proof === undefined,
      credit: 0,
    }));
    this.#proof = proof;
    this.#onChange = onChange;
  }

  /** The next remote that has not been tried. Unavailable ones come last; with `proof`, they are never used. */
  next(tried: ReadonlySet<Remote>): Remote | undefined {
    const left = this.all.filter((remote) => !tried.has(remote));
    const alive = left.filter((remote) => remote.alive);
    if (alive.length > 0) return nextByWeight(alive);
    return this.#proof === undefined ? nextByWeight(left) : undefined;
  }

  /** Records the result of a connection attempt; it succeeded if there is no `error`. */
  report(remote: Remote, error?: Error): void {
    const alive = error === undefined;
    if (remote.alive === alive) return;
    remote.alive = alive;
    this.#onChange(remote, error);
  }

  /** Probes the unavailable remotes. Never rejects. */
  async revive(): Promise<void> {
    const dead = this.all.filter((remote) => !remote.alive);
    await Promise.all(
      dead.map(async (remote) => {
        const error = await this.#probe(remote);
        if (error === undefined) this.report(remote);
        else if (this.#proof !== undefined) this.#onChange(remote, error);
      }),
    );
  }

  #probe({ host, port }: Remote): Promise<Error | undefined> {
    const proof = this.#proof;
    return new Promise((resolve) => {
      const socket =
        proof === undefined
          ? connectTcp({ host, port })
          : connectTls({
              host,
              port,
              ...(proof.ca === undefined ? {} : trustOptions(proof.ca)),
              ...serverName(proof.serverName ?? host),
            });
      const settle = (error?: Error) => {
        resolve(error);
        socket.destroy();
      };
      socket.setTimeout(DIAL_TIMEOUT_MS, () => settle(new Error(`connection timed out after ${DIAL_TIMEOUT_MS} ms`)));
      socket.once(proof === undefined ? 'connect' : 'secureConnect', () => settle());
      socket.on('error', settle);
    });
  }
}

/** An IP address must not be sent as the server name (RFC 6066); the certificate must then name the address. */
function serverName(name: string): { servername?: string } {
  return isIP(name) === 0 ? { servername: name } : {};
}

/** Smooth weighted round robin among the remotes with the lowest priority: each gets its share, spread evenly. */
function nextByWeight(remotes: readonly Remote[]): Remote | undefined {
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
