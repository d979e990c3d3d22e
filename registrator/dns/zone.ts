/**
 * Answers DNS questions from the registered services. It has the names of Consul:
 *
 * - `NAME.service.DOMAIN` and `TAG.NAME.service.DOMAIN`;
 * - `_NAME._tcp.service.DOMAIN` (or `_udp`, or a tag);
 * - `HEX.addr.DOMAIN`, the target of SRV records;
 * - reverse lookups of the addresses of services.
 *
 * Only services that are `up` are in the answers.
 */
import { isIPv4 } from 'node:net';
import type { Question } from 'dns-packet';
import { isUsable } from '../../model/services/catalog.ts';
import { type Instance, PROTOCOLS, type Protocol } from '../../model/services/instance.ts';
import type { Catalog } from '../catalog/catalog.ts';
import type { NodeDirectory } from '../catalog/nodes.ts';
import { dnsLabel } from '../write/layouts.ts';
import { reverseHex } from './address-hex.ts';
import { encodeRecord, RecordCache, TTL_SECONDS } from './records.ts';

export type Rcode = 'NOERROR' | 'NXDOMAIN' | 'REFUSED' | 'SERVFAIL';

/** Encoded records. */
export interface Reply {
  readonly rcode: Rcode;
  readonly answers: readonly Buffer[];
  readonly authorities?: readonly Buffer[];
  /** Records that save the client a further query. They may be left out. */
  readonly additionals?: readonly Buffer[];
}

/** Returns the records of a name with this type. */
type Lookup = (type: string) => Pick<Reply, 'answers' | 'additionals'>;

export interface ZoneOptions {
  /** With or without a final dot. */
  readonly domain: string;
  readonly catalog: Catalog;
  readonly nodes?: NodeDirectory | undefined;
  readonly datacenter?: string;
  /** Returns the address of this name server, if it is known. */
  readonly ownAddress: () => string | undefined;
}

const REFUSED: Reply = { rcode: 'REFUSED', answers: [] };
const NO_RECORDS = { answers: [] };
const nothing: Lookup = () => NO_RECORDS;
/** A short answer to questions for all records (RFC 8482), which are a means to make servers send much data. */
const MINIMAL = { answers: [encodeRecord({ type: 'HINFO', data: { cpu: 'RFC8482', os: '' } })] };

export class Zone {
  readonly #domain: string;
  readonly #catalog: Catalog;
  readonly #ownAddress: ZoneOptions['ownAddress'];
  readonly #records: RecordCache;

  constructor({ domain, catalog, ownAddress }: ZoneOptions) {
    this.#domain = domain.toLowerCase().replace(/^\.+|\.+$/g, '');
    this.#catalog = catalog;
    this.#ownAddress = ownAddress;
    this.#records = new RecordCache(this.#domain);
  }

  /** Returns a promise if the answer for this name should wait, because held instances have not been probed yet. */
  prepare(name: string): Promise<void> | undefined {
    const suffix = `.service.${this.#domain}`;
    const lower = name.toLowerCase();
    if (!lower.endsWith(suffix)) return undefined;
    return this.#catalog.demand(splitServiceName(lower.slice(0, -suffix.length).split('.')).name);
  }

  /** Refuses every name outside of the domain, except for the addresses of services. */
  answer({ name: written, type, class: kind = 'IN' }: Pick<Question, 'name' | 'class'> & { type: string }): Reply {
    const name = written.toLowerCase();
    const inside = name === this.#domain || name.endsWith(`.${this.#domain}`);
    const address = inside ? undefined : reverseHex(name);
    if ((!inside && address === undefined) || kind !== 'IN' || type === 'AXFR' || type === 'IXFR') return REFUSED;
    if (this.#catalog.revision === 0) return { rcode: 'SERVFAIL', answers: [] };
    if (address !== undefined) return this.#reverse(address, type, name);
    const labels = name === this.#domain ? [] : name.slice(0, -this.#domain.length - 1).split('.');
    const lookup = this.#find(labels);
    if (lookup === undefined) return { rcode: 'NXDOMAIN', answers: [], authorities: [this.#soa(this.#domain)] };
    const records = type === 'ANY' ? MINIMAL : lookup(type);
    if (records.answers.length > 0) return { rcode: 'NOERROR', ...records };
    return { rcode: 'NOERROR', answers: [], authorities: [this.#soa(this.#domain)] };
  }

  /** Returns undefined if the name does not exist. A name above an existing one exists, but has no records. */
  #find(labels: readonly string[]): Lookup | undefined {
    if (labels.length === 0) return (type) => this.#apex(type);
    const last = labels.at(-1);
    const rest = labels.slice(0, -1);
    if (rest.length === 0) {
      const ip = last === 'ns' ? this.#ownAddress() : undefined;
      if (ip !== undefined) return addressLookup(ip);
      return last === 'service' || last === 'addr' ? nothing : undefined;
    }
    if (last === 'addr') {
      const [instance] = rest.length === 1 ? this.#catalog.at(rest[0]!) : [];
      return instance === undefined ? undefined : addressLookup(instance.ip);
    }
    return last === 'service' ? this.#service(rest) : undefined;
  }

  #service(labels: readonly string[]): Lookup | undefined {
    const { name, tag, protocol } = splitServiceName(labels);
    // A resolver that asks label by label stops at a name that does not exist, so the names above others must exist:
    // `_tcp` and `_TAG`, and `b.NAME` for the tag `a.b`.
    const isAbove = (): boolean =>
      (labels.length === 1 && labels[0]!.startsWith('_')) ||
      this.#catalog.named(name, isUsable).some(({ tags }) => tags.some((one) => one.toLowerCase().endsWith(`.${tag}`)));
    const found = this.#catalog.named(name, (instance) => {
      return (
        isUsable(instance) &&
        (protocol !== undefined ? instance.protocol === protocol : tag === '' || hasTag(instance, tag))
      );
    });
    if (found.length > 0) return (type) => this.#serviceRecords(inRandomOrder(found), type);
    return isAbove() ? nothing : undefined;
  }

  #serviceRecords(instances: readonly Instance[], type: string): Pick<Reply, 'answers' | 'additionals'> {
    if (type === 'TXT') return { answers: instances.map((instance) => this.#records.of(instance).txt) };
    if (type !== 'SRV' && type !== 'A' && type !== 'AAAA') return NO_RECORDS;
    // Several services can have one address.
    const byIp = new Map(instances.map((instance) => [instance.ip, this.#records.of(instance)]));
    if (type !== 'SRV') {
      const records = [...byIp.values()].filter(({ addressType }) => addressType === type);
      return { answers: records.map(({ address }) => address) };
    }
    const answers = instances.filter(({ port }) => port !== 0).map((instance) => this.#records.of(instance).srv);
    return { answers, additionals: [...byIp.values()].map(({ target }) => target) };
  }

  /** An address without services belongs to somebody else's zone. */
  #reverse(hex: string, type: string, name: string): Reply {
    const names = new Set([...this.#catalog.at(hex)].map((instance) => dnsLabel(instance.name)));
    if (names.size === 0) return REFUSED;
    if (type !== 'PTR') return { rcode: 'NOERROR', answers: [], authorities: [this.#soa(name)] };
    const answers = [...names].map((label) => encodeRecord({ type, data: `${label}.service.${this.#domain}` }));
    return { rcode: 'NOERROR', answers };
  }

  #apex(type: string): Pick<Reply, 'answers'> {
    if (type === 'SOA') return { answers: [this.#soa(this.#domain)] };
    return { answers: type === 'NS' ? [encodeRecord({ type, data: `ns.${this.#domain}` })] : [] };
  }

  #soa(owner: string): Buffer {
    const data = {
      mname: `ns.${this.#domain}`,
      rname: `hostmaster.${this.#domain}`,
      serial: this.#catalog.revision % 2 ** 32,
      refresh: 3_600,
      retry: 600,
      expire: 86_400,
      minimum: TTL_SECONDS,
    };
    return encodeRecord({ type: 'SOA', data }, owner);
  }
}

function splitServiceName(labels: readonly string[]): { name: string; tag: string; protocol: Protocol | undefined } {
  const [first = '', second = ''] = labels;
  const isSrvName = labels.length === 2 && first.startsWith('_') && second.startsWith('_');
  if (!isSrvName) return { name: labels.at(-1)!, tag: labels.slice(0, -1).join('.'), protocol: undefined };
  const tag = second.slice(1);
  return { name: first.slice(1), tag, protocol: PROTOCOLS.find((one) => one === tag) };
}

function addressLookup(ip: string): Lookup {
  const own = isIPv4(ip) ? 'A' : 'AAAA';
  return (type) => (type === own ? { answers: [encodeRecord({ type: own, data: ip })] } : NO_RECORDS);
}

function hasTag({ tags }: Instance, wanted: string): boolean {
  return tags.some((tag) => tag.toLowerCase() === wanted || dnsLabel(tag) === wanted);
}

/** Clients mostly use the first record, so services with a higher weight come first more often. */
function inRandomOrder(instances: Instance[]): readonly Instance[] {
  if (instances.length === 1) return instances;
  const order = new Map(instances.map((instance) => [instance, -Math.log(1 - Math.random()) / instance.weight]));
  return instances.sort((a, b) => order.get(a)! - order.get(b)!);
}
