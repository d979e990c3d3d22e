/** Looks up SRV records and addresses using the system's DNS servers or a configured list. */
import { lookup, Resolver } from 'node:dns/promises';
import { isIP } from 'node:net';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { UsageError } from '../../../core/util/usage-error.ts';

export interface SrvRecord {
  /** Without the trailing dot. */
  readonly host: string;
  readonly port: number;
  /** Lower values are preferred. */
  readonly priority: number;
  /** Relative weight among records of the same priority. */
  readonly weight: number;
}

/** Maximum number of SRV records per name. No cluster has this many members. */
export const SRV_RECORDS_MAX = 64;

export class Dns {
  readonly #resolver: Resolver;
  /** Whether to use the system's resolver, which also reads /etc/hosts. */
  readonly #usesSystemResolver: boolean;

  /** `servers` are addresses with or without a port; an empty list means the system's servers. Throws UsageError. */
  constructor(servers: readonly string[] = []) {
    this.#resolver = new Resolver();
    this.#usesSystemResolver = servers.length === 0;
    if (this.#usesSystemResolver) return;
    try {
      this.#resolver.setServers(servers);
    } catch (error) {
      throw new UsageError(
        `--discovery-dns-servers must be addresses such as 10.0.0.1:53: ${(error as Error).message}`,
      );
    }
  }

  /**
   * Returns the records sorted by priority, host and port, or an empty list if the name does not exist. Throws a
   * RosterError if the lookup fails.
   */
  async resolveSrv(name: string): Promise<SrvRecord[]> {
    const found = await this.#resolver.resolveSrv(name).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOTFOUND' || error.code === 'ENODATA') return [];
      throw otherError(GrpcStatus.UNAVAILABLE, `cannot look up the SRV records of ${name}: ${error.message}`);
    });
    if (found.length > SRV_RECORDS_MAX) {
      const text = `${name} has ${found.length} SRV records, but discovery is limited to ${SRV_RECORDS_MAX} members`;
      throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
    }
    const records = found.map(({ name: host, port, priority, weight }) => {
      return { host: host.replace(/\.$/, ''), port, priority, weight };
    });
    return records.sort((a, b) => a.priority - b.priority || compareStrings(a.host, b.host) || a.port - b.port);
  }

  /** Returns an empty list if the lookup fails for any reason. */
  async resolveAddresses(host: string): Promise<string[]> {
    if (isIP(host) !== 0) return [host];
    // localhost resolves without a DNS query (RFC 6761).
    if (host === 'localhost') return ['127.0.0.1', '::1'];
    if (this.#usesSystemResolver) {
      const found = await lookup(host, { all: true }).catch(() => []);
      return found.map(({ address }) => address);
    }
    const both = [this.#resolver.resolve4(host), this.#resolver.resolve6(host)];
    return (await Promise.all(both.map((answer) => answer.catch(() => [])))).flat();
  }
}

function compareStrings(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
