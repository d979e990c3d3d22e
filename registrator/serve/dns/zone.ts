/** Answers DNS questions from the catalog. See `names.ts` for the supported names. */
import { isIP } from 'node:net';
import type { Question } from 'dns-packet';
import { type CatalogNode, DEFAULT_DATACENTER } from '../../../model/fleet/catalog-node.ts';
import { SERVER_SERVICE } from '../../../model/fleet/consul-entries.ts';
import { isHostname } from '../../../model/services/consul-details.ts';
import type { Instance } from '../../../model/services/instance.ts';
import { reverseNameToHex } from '../../catalog/address-hex.ts';
import type { NodeDirectory } from '../../catalog/nodes.ts';
import type { ServiceLookup } from '../../catalog/service-lookup.ts';
import { answerService, type Records, type ZoneResolver } from './answers.ts';
import { parseName, type ServiceName, type ZoneName } from './names.ts';
import { NodeIndex } from './node-index.ts';
import { encodeAddress, encodeNodeMeta, encodeRecord, RecordCache, TTL_SECONDS, toAddressType } from './records.ts';
import { chooseServiceLabel, isParentName, selectInstances } from './selection.ts';

export type Rcode = 'NOERROR' | 'NXDOMAIN' | 'REFUSED' | 'SERVFAIL';

export interface DnsReply extends Records {
  readonly rcode: Rcode;
  readonly authorities?: readonly Buffer[];
}

/** Returns a name's records of the given type. */
type Lookup = (type: string) => Records;

export interface ZoneOptions {
  /** The trailing dot is optional. */
  readonly domain: string;
  readonly catalog: ServiceLookup;
  readonly nodes?: NodeDirectory | undefined;
  readonly datacenter?: string;
  /** Returns the address of this name server, if it is known. */
  readonly ownAddress: () => string | undefined;
}

const REFUSED: DnsReply = { rcode: 'REFUSED', answers: [] };
const SERVFAIL: DnsReply = { rcode: 'SERVFAIL', answers: [] };
const NO_RECORDS = { answers: [] };
const emptyLookup: Lookup = () => NO_RECORDS;
/** Minimal answer to ANY queries (RFC 8482), which can be abused for amplification. */
const MINIMAL_ANY_ANSWER = { answers: [encodeRecord({ type: 'HINFO', data: { cpu: 'RFC8482', os: '' } })] };

export class Zone {
  readonly #domain: string;
  readonly #datacenter: string;
  readonly #catalog: ServiceLookup;
  readonly #nodes: NodeDirectory | undefined;
  readonly #nodeIndex: NodeIndex;
  readonly #ownAddress: ZoneOptions['ownAddress'];
  readonly #records: RecordCache;

  constructor({ domain, datacenter = DEFAULT_DATACENTER, catalog, nodes, ownAddress }: ZoneOptions) {
    this.#domain = domain.toLowerCase().replace(/^\.+|\.+$/g, '');
    this.#datacenter = datacenter.toLowerCase();
    this.#catalog = catalog;
    this.#nodes = nodes;
    this.#nodeIndex = new NodeIndex(nodes);
    this.#ownAddress = ownAddress;
    this.#records = new RecordCache(this.#domain);
  }

  /** Returns a promise if the answer for this name should wait, because the service has not been listed or probed yet. */
  prepare(name: string): Promise<void> | undefined {
    const parsed = this.#parse(name);
    return parsed?.kind === 'service' ? this.#catalog.ensureLoaded(parsed.name) : undefined;
  }

  /** Responds with REFUSED to names outside the domain, except for reverse lookups of service and node addresses. */
  answer({ name, type, class: kind = 'IN' }: Pick<Question, 'name' | 'class'> & { type: string }): DnsReply {
    if (kind !== 'IN' || type === 'AXFR' || type === 'IXFR') return REFUSED;
    const parsed = this.#parse(name);
    if (parsed === undefined) return this.#answerReverse(name.toLowerCase(), type);
    const { isPartial, revision } = this.#catalog;
    if (isPartial && (parsed.kind === 'node' || isServerServiceName(parsed))) return REFUSED;
    if (parsed.kind === 'service' ? !this.#catalog.isKnown(parsed.name) : revision === 0 && !isPartial) return SERVFAIL;
    const needsDetails = parsed.kind === 'service' && (parsed.tag || parsed.protocol === 'udp');
    if (needsDetails && this.#catalog.hidesDetails(parsed.name)) return SERVFAIL;
    const lookup = this.#find(parsed);
    if (lookup === undefined) {
      // The address may belong to a service that is not watched.
      if (isPartial && parsed.kind === 'addr') return REFUSED;
      if (this.#nodes?.isReady === false && (parsed.kind === 'node' || isServerServiceName(parsed))) return SERVFAIL;
      return { rcode: 'NXDOMAIN', answers: [], authorities: [this.#encodeSoa(this.#domain)] };
    }
    const records = type === 'ANY' ? MINIMAL_ANY_ANSWER : lookup(type);
    if (records.answers.length > 0) return { rcode: 'NOERROR', ...records };
    return { rcode: 'NOERROR', answers: [], authorities: [this.#encodeSoa(this.#domain)] };
  }

  #parse(name: string): ZoneName | undefined {
    return parseName(name, this.#domain, this.#datacenter);
  }

  /** Returns undefined if the name does not exist. */
  #find(name: ZoneName): Lookup | undefined {
    if (name.kind === 'apex') return (type) => this.#answerApex(type);
    if (name.kind === 'parent') return emptyLookup;
    if (name.kind === 'service') return this.#findService(name);
    if (name.kind === 'node') return this.#findNode(name.name);
    const ips = this.#resolveIps(name);
    return ips.length === 0 ? undefined : (type) => ({ answers: encodeAddresses(ips, type) });
  }

  #findService(name: ServiceName): Lookup | undefined {
    const endpoints = this.#listInstances(name).map((instance) => this.#records.get(instance));
    if (endpoints.length > 0) return (type) => answerService(endpoints, type, this.#resolve);
    return isParentName(this.#catalog, name) ? emptyLookup : undefined;
  }

  #listInstances(name: ServiceName): Instance[] {
    const registered = selectInstances(this.#catalog, name);
    return isServerServiceName(name) ? [...registered, ...this.#nodeIndex.servers] : registered;
  }

  /** As in Consul, a node resolves regardless of its health. */
  #findNode(name: string): Lookup | undefined {
    const node = this.#nodes?.get(name);
    if (node !== undefined) return (type) => ({ answers: this.#encodeNodeRecords(node, type) });
    return this.#nodes?.listAll().some((each) => each.name.toLowerCase().endsWith(`.${name}`))
      ? emptyLookup
      : undefined;
  }

  #encodeNodeRecords({ address, meta }: CatalogNode, type: string): Buffer[] {
    if (type === 'TXT') return encodeNodeMeta(meta);
    if (isIP(address) !== 0) return encodeAddresses([address], type);
    return [encodeRecord({ type: 'CNAME', data: address }), ...(this.#resolve(address, type) ?? [])];
  }

  readonly #resolve: ZoneResolver = (hostname, type) => {
    const name = this.#parse(hostname);
    // With a domain such as `example.org`, other hosts in it belong to another name server.
    return name && name.kind !== 'unknown' ? encodeAddresses(this.#resolveIps(name), type, hostname) : undefined;
  };

  /** Does not follow host names, which could form a loop. */
  #resolveIps(name: ZoneName): string[] {
    const ifIp = (address = ''): string[] => (isIP(address) === 0 ? [] : [address]);
    switch (name.kind) {
      case 'service':
        return [
          ...new Set(
            this.#listInstances(name)
              .filter(hasIp)
              .map(({ ip }) => ip),
          ),
        ];
      case 'node':
        return ifIp(this.#nodes?.get(name.name)?.address);
      case 'addr':
        return ifIp([...this.#catalog.at(name.name)].find(hasIp)?.ip ?? this.#nodeIndex.at(name.name)?.address);
      case 'ns':
        return ifIp(this.#ownAddress());
      default:
        return [];
    }
  }

  /** Unknown addresses get REFUSED because they belong to another zone. */
  #answerReverse(name: string, type: string): DnsReply {
    const hex = reverseNameToHex(name);
    if (hex === undefined) return REFUSED;
    if (this.#catalog.revision === 0 && !this.#catalog.isPartial) return SERVFAIL;
    const names = this.#findNamesByAddress(hex);
    if (names.length === 0) return REFUSED;
    if (type !== 'PTR') return { rcode: 'NOERROR', answers: [], authorities: [this.#encodeSoa(name)] };
    return { rcode: 'NOERROR', answers: names.map((data) => encodeRecord({ type, data })) };
  }

  /** Returns the names of the services at an address, falling back to the node name. */
  #findNamesByAddress(hex: string): string[] {
    const services = new Set([...this.#catalog.at(hex)].filter(hasIp).map(({ name }) => name));
    const labels = new Set([...services].map((name) => chooseServiceLabel(this.#catalog, name)));
    if (labels.size > 0) return [...labels].map((label) => `${label}.service.${this.#domain}`);
    const node = this.#nodeIndex.at(hex);
    return node === undefined ? [] : [`${node.name}.node.${this.#datacenter}.${this.#domain}`].filter(isHostname);
  }

  #answerApex(type: string): Records {
    if (type === 'SOA') return { answers: [this.#encodeSoa(this.#domain)] };
    return { answers: type === 'NS' ? [encodeRecord({ type, data: `ns.${this.#domain}` })] : [] };
  }

  #encodeSoa(owner: string): Buffer {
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

const hasIp = ({ consul }: Instance): boolean => !consul?.isUnresolved;

function isServerServiceName(name: ZoneName): boolean {
  return name.kind === 'service' && name.name === SERVER_SERVICE && !name.tag && (name.protocol ?? 'tcp') === 'tcp';
}

/** Without `type`, encodes both A and AAAA records. */
function encodeAddresses(ips: readonly string[], type?: string, owner?: string): Buffer[] {
  return ips.filter((ip) => type === undefined || toAddressType(ip) === type).map((ip) => encodeAddress(ip, owner));
}
