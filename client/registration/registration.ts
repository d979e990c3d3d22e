/**
 * Self-registration of an application as a service instance, in the layouts that `resolve` and the agent's consumers
 * read.
 */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { isStringList } from '../../model/json.ts';
import { declareRoutes } from '../../model/routes/declaration.ts';
import { describeInvalidRoute, parseDeclaredRoutes } from '../../model/routes/route.ts';
import {
  formatDefaultId,
  formatEndpoint,
  type InstanceDefinition,
  PROTOCOLS,
  type Protocol,
  type ServiceState,
} from '../../model/services/instance.ts';
import { isInstanceAddress } from '../../model/services/ip-address.ts';
import {
  DEFAULT_PREFIXES,
  formatInstanceKey,
  type InstanceLayout,
  normalizePrefix,
  serializeInstance,
} from '../../model/services/layout.ts';
import { formatNodeDrainKey, isNodeDrainRecord } from '../../model/services/node-drain.ts';
import type { CallOptions } from '../kv/api.ts';
import { checkName, createOptionNameCheck, invalidOption } from '../kv/call-options.ts';
import { ignoreDenial } from '../kv/denial.ts';
import { decodeText, encodeValue } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { get, getKeyValueAt } from '../kv/txn.ts';
import type { OptionNames } from '../options/option-names.ts';
import type { KeptKey } from '../presence/kept-key.ts';
import { KEEP_OPTION_NAMES, KEEP_TTL_SECONDS, type KeepOptions, ManagedKeys } from '../presence/kept-keys.ts';
import type { DesiredKeys } from '../presence/lease-writer.ts';
import { checkReads, maintainReadsRecord } from '../presence/reads.ts';
import { ignoreRejection, releaseAddresses } from './address-claims.ts';
import { hostAddresses } from './host-address.ts';
import { InstanceMarker } from './own-marker.ts';

/** The fields that can be updated while the instance is registered. */
export interface InstanceDetails {
  /** Free-form strings by which clients can select instances. */
  tags?: readonly string[];
  /** Arbitrary metadata for clients, such as `zone`. */
  attrs?: Readonly<Record<string, string | number | boolean>>;
  /** The relative share of requests that `pick` sends to this instance. Default 1; 0 sends none. */
  weight?: number;
  /**
   * HTTP routes to this instance: `HOST`, `HOST/PATH` or `/PATH`, followed by options such as `:strip` or
   * `:sticky`. An invalid route is not served, and causes a process warning.
   */
  routes?: readonly string[];
}

/** Options for `RosterClient.register`. */
export interface RegisterOptions extends InstanceDetails, KeepOptions {
  /** The port at which clients reach this application, from 1 to 65535. */
  port: number;
  /**
   * The IP address at which clients reach this application. Defaults to the host address that `roster registrator`
   * would choose.
   */
  address?: string;
  /** Unique among the instances of the service. Default: `<hostname>:<service>:<port>`. */
  id?: string;
  /** The transport that the port uses. Default: `tcp`. */
  protocol?: Protocol;
  /**
   * The keys that this application reads, which helps operators trace the cause of a change. A trailing `/` covers all
   * keys under that prefix.
   */
  reads?: readonly string[];
  /**
   * The `roster registrator` layouts to write: `address` or `json`, optionally with a prefix, as in `json:/catalog`.
   * Default: both.
   */
  layouts?: readonly string[];
  /** Lets readers hold the instance if most of the service expires. Off by default, because a hung process still accepts connections. */
  hold?: boolean;
}

/** These options are published with the instance, so they count as `data`. */
const DETAIL_OPTION_NAMES: OptionNames<InstanceDetails> = {
  tags: 'data',
  attrs: 'data',
  weight: 'data',
  routes: 'data',
};
const checkDetailOptions = createOptionNameCheck<InstanceDetails>(DETAIL_OPTION_NAMES, {
  attrs: ['attributes', 'meta', 'metadata'],
});
const checkRegisterOptions = createOptionNameCheck<RegisterOptions>(
  {
    ...DETAIL_OPTION_NAMES,
    ...KEEP_OPTION_NAMES,
    port: 'data',
    address: 'data',
    id: 'data',
    protocol: 'data',
    layouts: 'data',
    reads: 'data',
    hold: 'data',
  },
  { attrs: ['attributes', 'meta', 'metadata'], address: ['ip', 'host'], layouts: ['prefix'] },
);

type StoredDetails = Pick<InstanceDefinition, 'tags' | 'attrs' | 'routes'>;
type Layout = readonly [name: InstanceLayout, prefix: string];

/**
 * This application's service instance, which `RosterClient.register` returns. It is an EventEmitter that emits
 * `written` whenever the instance has been stored, and `problem` with an error if that fails.
 */
export class Registration extends ManagedKeys {
  /** The service name that was passed to `register`. */
  readonly name: string;
  /** The instance ID, which is unique within the service. */
  readonly id: string;
  protected override readonly title: string;
  readonly #options: RegisterOptions;
  readonly #layouts: readonly Layout[];
  #details: StoredDetails;
  #isDraining = false;
  /** Undefined if the user may not read the drain of this node. */
  #nodeDrain: { readonly key: string; readonly revision: number; readonly isDrained: boolean } | undefined;
  readonly #client: KeyCalls;
  readonly #marker: InstanceMarker | undefined;
  #readsRecord: KeptKey | undefined;
  #hasClaimedAddress = false;

  constructor(client: KeyCalls, name: string, options: RegisterOptions) {
    checkRegisterOptions('register', options);
    const { port, address, protocol = 'tcp', layouts = Object.keys(DEFAULT_PREFIXES) } = options;
    checkName('name', name);
    if (!Number.isInteger(port) || port < 1 || port > 65_535)
      throw invalidOption('port', 'an integer from 1 to 65535', port);
    if (address !== undefined && !isInstanceAddress(address)) {
      throw invalidOption('address', 'an IP address without a zone', address);
    }
    if (!PROTOCOLS.includes(protocol)) throw invalidOption('protocol', `one of ${PROTOCOLS.join(', ')}`, protocol);
    if (options.reads !== undefined) checkReads(options.reads);
    super(client, options);
    this.#client = client;
    this.name = name;
    this.id = options.id ?? formatDefaultId(hostname(), name, port, protocol);
    checkName('id', this.id);
    this.title = `service ${name} (${this.id})`;
    this.#options = options;
    this.#layouts = layouts.map(parseLayout);
    this.#details = mergeDetails(options);
    this.#warnAboutRoutes([]);
    this.#marker = options.hold === true ? new InstanceMarker(client, `${name}/${this.id}`) : undefined;
  }

  override async start(): Promise<this> {
    await super.start();
    const { reads = [], ttlSeconds = KEEP_TTL_SECONDS, signal } = this.#options;
    if (reads.length > 0) {
      this.#readsRecord = maintainReadsRecord(this.#client, this.name, this.id, reads, {
        ttlSeconds,
        ...(signal && { signal }),
      });
    }
    return this;
  }

  /** Deregisters the instance and stops renewing its lease. */
  override async close(): Promise<void> {
    await Promise.all([super.close(), this.#readsRecord?.close()]);
  }

  /** The `ip:port` at which clients reach this instance. */
  get address(): string {
    return formatEndpoint(this.#buildDefinition());
  }

  /**
   * Replaces the given details and keeps the rest. Resolves once they are stored, or if the store is unreachable, in
   * which case they are written on recovery.
   */
  async update(details: InstanceDetails): Promise<void> {
    checkDetailOptions('update', details);
    const { routes = [] } = this.#details;
    this.#details = mergeDetails(details, this.#details);
    this.#warnAboutRoutes(routes);
    return this.written();
  }

  /**
   * Marks the instance as draining, so that clients stop sending new requests and it can finish its work before
   * `close`.
   */
  drain(): Promise<void> {
    this.#isDraining = true;
    return this.written();
  }

  protected override wanted(): DesiredKeys {
    const service = this.#buildDefinition();
    return new Map(
      this.#layouts.map(([layout, prefix]) => {
        const value = serializeInstance(layout, service);
        return [formatInstanceKey(prefix, service), value === undefined ? undefined : encodeValue(value)];
      }),
    );
  }

  get #state(): ServiceState {
    return this.#isDraining || this.#nodeDrain?.isDrained ? 'draining' : 'up';
  }

  protected override listInputs(): [key: string, revision: number][] {
    return this.#nodeDrain === undefined || this.#isDraining ? [] : [[this.#nodeDrain.key, this.#nodeDrain.revision]];
  }

  async #readNodeDrain(options: CallOptions): Promise<void> {
    const key = formatNodeDrainKey(hostname());
    const read = await this.#client.txn({ success: [get(key)] }, options).catch(ignoreDenial);
    const pair = read && getKeyValueAt(read, 0);
    const isDrained = pair !== undefined && isNodeDrainRecord(decodeText(pair.value));
    this.#nodeDrain = read && { key, revision: read.header!.revision, isDrained };
  }

  protected override async beforeWrite(options: CallOptions): Promise<void> {
    if (!this.#isDraining) await this.#readNodeDrain(options);
    if (this.#state !== 'up') await this.#marker?.retract(options);
  }

  protected override async afterWrite(lease: bigint | undefined, options: CallOptions): Promise<void> {
    if (this.#marker === undefined && !this.#hasClaimedAddress) {
      const instances = new Map([[`${this.name}/${this.id}`, this.#buildDefinition()]]);
      await releaseAddresses(this.#client, instances, options).catch(ignoreRejection);
      this.#hasClaimedAddress = true;
    }
    if (lease === undefined || this.#state !== 'up') return this.#marker?.publish(undefined, options);
    const leases = new Map(this.#layouts.map(([, prefix]) => [`${prefix}/`, lease]));
    await this.#marker?.publish({ ...this.#buildDefinition(), leases }, options);
  }

  protected override async beforeRemoval(options: CallOptions): Promise<void> {
    await this.#marker?.release(options);
  }

  /**
   * Drains first. Otherwise, clients would retain a service's last instance for a while, in case it had only lost its
   * lease.
   */
  protected override prepareEnd(): boolean {
    if (this.#state === 'draining' || !this.#layouts.some(([layout]) => layout === 'json')) return false;
    this.#isDraining = true;
    return true;
  }

  /** Does not repeat the warnings for the `previous` routes. */
  #warnAboutRoutes(previous: readonly string[]): void {
    const warn = (text: string): void => process.emitWarning(`${this.title}: ${text}`, 'RosterWarning');
    const { routes, invalid } = parseDeclaredRoutes(this.#details.routes);
    for (const route of invalid) {
      if (!previous.includes(route.text)) warn(`route ${JSON.stringify(route.text)} ${describeInvalidRoute(route)}`);
    }
    const isPublished = this.#layouts.some(([layout, prefix]) => layout === 'json' && prefix === DEFAULT_PREFIXES.json);
    if (routes.length > 0 && previous.length === 0 && !isPublished)
      warn('routes have no effect; add "json" to layouts');
  }

  #buildDefinition(): InstanceDefinition {
    const { port, protocol = 'tcp', address } = this.#options;
    const { name, id } = this;
    const origin = `program:${basename(process.argv[1] ?? process.execPath)}`;
    return {
      name,
      id,
      node: hostname(),
      ip: address ?? detectHostAddress(),
      port,
      protocol,
      state: this.#state,
      ...this.#details,
      origin,
    };
  }
}

/** Looked up on every reconciliation, because the host's address can change. */
function detectHostAddress(): string {
  const [best] = hostAddresses();
  if (best !== undefined) return best.ip;
  const text = 'cannot find a routable IP address for this host; set the address option';
  throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

function mergeDetails(
  { tags, attrs, weight, routes }: InstanceDetails,
  previous: StoredDetails = { tags: [], attrs: {} },
): StoredDetails {
  if (routes !== undefined && !isStringList(routes)) throw invalidOption('routes', 'a list of strings', routes);
  if (tags !== undefined && !(Array.isArray(tags) && tags.every((tag) => typeof tag === 'string'))) {
    throw invalidOption('tags', 'a list of strings', tags);
  }
  if (attrs !== undefined && (typeof attrs !== 'object' || attrs === null))
    throw invalidOption('attrs', 'an object', attrs);
  if (weight !== undefined && !(Number.isInteger(weight) && weight >= 0)) {
    throw invalidOption('weight', 'a non-negative integer', weight);
  }
  // The layouts store the weight as an attribute.
  const { weight: weightBefore } = previous.attrs;
  const entries = Object.entries(attrs ?? previous.attrs).map(([name, value]) => [name, String(value)]);
  const effectiveWeight = weight ?? (attrs?.weight === undefined ? weightBefore : undefined);
  return {
    tags: tags ?? previous.tags,
    ...declareRoutes(routes ?? previous.routes),
    attrs: {
      ...Object.fromEntries(entries),
      ...(effectiveWeight !== undefined && { weight: String(effectiveWeight) }),
    },
  };
}

function parseLayout(text: string): Layout {
  const [, name, prefix] = /^(address|json)(?::(.+))?$/.exec(text) ?? [];
  if (name === undefined)
    throw invalidOption(
      'layouts',
      'a list of "address" or "json", each with an optional prefix as in "json:/catalog"',
      text,
    );
  const layout = name as InstanceLayout;
  return [layout, normalizePrefix(prefix ?? DEFAULT_PREFIXES[layout])];
}
