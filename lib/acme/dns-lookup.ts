/**
 * Reads challenge records as a CA would find them. It asks the zone's own name servers, because a resolver would cache the
 * absence of a record that is about to appear, for this client and for a CA that shares the resolver.
 */
import { Resolver } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { onAbort } from '../async/wait.ts';
import { isForbiddenAddress } from '../net/forbidden-address.ts';
import type { TxtRecord } from './dns-challenge.ts';

export const ALIASES_MAX = 8;
const NAME_SERVERS_MAX = 13;
const ADDRESSES_PER_FAMILY_MAX = 2;
const QUERY_TIMEOUT_MS = 1_000;
/** The target of an alias becomes an argument of the hook. */
const SAFE_NAME = /^\w[\w-]*(?:\.[\w-]+)*$/;

export interface DnsLookupOptions {
  /** If empty, the system's resolvers are used. */
  readonly resolvers: readonly string[];
  readonly signal: AbortSignal;
  /** The port of the zones' name servers, for tests. */
  readonly port?: number;
}

interface Server {
  readonly name: string;
  readonly addresses: readonly string[];
}

type QueryType = 'A' | 'AAAA' | 'CNAME' | 'NS' | 'TXT';

interface Answer {
  readonly server: string;
  readonly values: readonly string[];
  readonly nameExists: boolean;
}

const toParent = (name: string): string => name.replace(/^[^.]*\.?/, '');

/** Every call rejects if no server responds. */
export class DnsLookup {
  readonly #options: DnsLookupOptions;
  readonly #resolver: Server;

  constructor(options: DnsLookupOptions) {
    this.#options = options;
    this.#resolver = { name: 'the resolver', addresses: options.resolvers };
  }

  /** Returns the name at which the host's record belongs. Like lego, follows CNAME records. */
  async findChallengeName(host: string): Promise<string> {
    const first = `_acme-challenge.${host.replace(/^\*\./, '')}`;
    let name = first;
    for (let count = 0; count <= ALIASES_MAX; count++) {
      const target = await this.#findAlias(name);
      if (target === undefined) return name;
      if (!SAFE_NAME.test(target)) throw new Error(`the CNAME record of ${name} has an invalid target`);
      name = target;
    }
    throw new Error(`${first} leads through more than ${ALIASES_MAX} CNAME records`);
  }

  /** Returns the servers that respond without the record. */
  async listLagging({ name, value }: TxtRecord): Promise<string[]> {
    const answers = await this.#askAll(await this.#findServers(name), name, 'TXT');
    return answers.filter(({ values }) => !values.includes(value)).map(({ server }) => server);
  }

  async #findAlias(name: string): Promise<string | undefined> {
    const servers = await this.#findServers(name);
    const read = async (owner: string): Promise<string | undefined> =>
      (await this.#askAll(servers, owner, 'CNAME')).flatMap(({ values }) => values)[0]?.toLowerCase();
    const target = await read(name);
    // A wildcard CNAME record answers for every name, but delegates nothing: the TXT record will take precedence over it.
    return target !== undefined && target !== (await read(`_roster-wildcard.${toParent(name)}`)) ? target : undefined;
  }

  /** Empty if they cannot be found. Some resolvers, such as Pebble's, reject NS queries. */
  #findServers(name: string): Promise<Server[]> {
    return this.#searchServers(name).catch(() => []);
  }

  /** The resolver hears of the name only once it exists, when it may be a zone of its own. */
  async #searchServers(name: string): Promise<Server[]> {
    let servers: Server[] = [];
    for (let zone = toParent(name); servers.length === 0 && zone !== ''; zone = toParent(zone))
      servers = await this.#listZoneServers(zone);
    const exists = (await this.#askAll(servers, name, 'NS')).every(({ nameExists }) => nameExists);
    const own = exists ? await this.#listZoneServers(name) : [];
    return own.length > 0 ? own : servers;
  }

  /** Empty unless the name is the apex of a zone. */
  async #listZoneServers(zone: string): Promise<Server[]> {
    const resolve = async (name: string, type: QueryType): Promise<readonly string[]> =>
      (await this.#ask(this.#resolver, name, type)).values;
    // For an alias, the resolver would return the name servers of the target.
    if ((await resolve(zone, 'CNAME')).length > 0) return [];
    const { port = 53 } = this.#options;
    const names = (await resolve(zone, 'NS')).toSorted().slice(0, NAME_SERVERS_MAX);
    return Promise.all(
      names.map(async (name) => {
        const families = await Promise.all((['A', 'AAAA'] as const).map((type) => resolve(name, type).catch(() => [])));
        const addresses = families
          .flatMap((family) => family.slice(0, ADDRESSES_PER_FAMILY_MAX))
          .filter((address) => !isForbiddenAddress(address));
        return { name, addresses: addresses.map((address) => `${isIPv6(address) ? `[${address}]` : address}:${port}`) };
      }),
    );
  }

  /** Asks the resolver if none of the servers responds, because a firewall may allow no other DNS traffic. */
  async #askAll(servers: readonly Server[], name: string, type: QueryType): Promise<Answer[]> {
    const addressable = servers.filter(({ addresses }) => addresses.length > 0);
    const results = await Promise.allSettled(addressable.map((server) => this.#ask(server, name, type)));
    const answers = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
    return answers.length > 0 ? answers : [await this.#ask(this.#resolver, name, type)];
  }

  /** Each query has a resolver object of its own, because these cache answers. */
  async #ask({ name: server, addresses }: Server, name: string, type: QueryType): Promise<Answer> {
    const { signal } = this.#options;
    signal.throwIfAborted();
    const resolver = new Resolver({ timeout: QUERY_TIMEOUT_MS, tries: 2 });
    if (addresses.length > 0) resolver.setServers(addresses);
    const release = onAbort(signal, () => resolver.cancel());
    try {
      const records = (await resolver.resolve(name, type)) as (string | string[])[];
      return { server, values: records.map((record) => [record].flat().join('')), nameExists: true };
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENODATA' || code === 'ENOTFOUND') return { server, values: [], nameExists: code === 'ENODATA' };
      throw new Error(`${server} gave no answer for ${name} (${code})`, { cause: error });
    } finally {
      release();
    }
  }
}
