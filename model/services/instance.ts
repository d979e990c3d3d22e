/** The service instance type and its encoding in the `address` and `json` layouts. */
import { InvalidRecord, invalidField, parseObject } from '../invalid-record.ts';
import { isIntegerUpTo, isObject, isOneOf, isString, isStringList, parseObjectOrEmpty } from '../json.ts';
import { type CheckResult, hideCommandOutput, parseCheckResults } from './check-result.ts';
import { type ConsulDetails, parseConsulDetails } from './consul-details.ts';
import { isInstanceAddress } from './ip-address.ts';

export const PROTOCOLS = ['tcp', 'udp', 'sctp'] as const;
/** The transport that an instance's port uses. */
export type Protocol = (typeof PROTOCOLS)[number];

const STATES = ['starting', 'up', 'failing', 'draining', 'maintenance'] as const;
/**
 * Only an instance that is `up` receives traffic.
 * - `starting`: it is running, but its checks have not passed yet;
 * - `failing`: a check is failing;
 * - `draining`: it is finishing its current work before it stops;
 * - `maintenance`: an operator has paused it.
 */
export type ServiceState = (typeof STATES)[number];

const PORT_MAX = 65_535;

/** Shared, because a reader can have tens of thousands of instances without tags or attributes. */
const NO_TAGS: readonly string[] = [];
const NO_ENTRIES: Readonly<Record<string, string>> = {};

/** One copy of a service, as recorded in the store. */
export interface Instance {
  /** The name of the service that the instance belongs to. */
  readonly name: string;
  /** Unique within the service. */
  readonly id: string;
  /** The owner's node. Parsed from a default ID if the record omits it. */
  readonly node?: string | undefined;
  /** IPv6 without brackets. */
  readonly ip: string;
  /** 0 if the instance has no port. */
  readonly port: number;
  /** The transport that the port uses. */
  readonly protocol: Protocol;
  /** Only an instance that is `up` receives traffic. */
  readonly state: ServiceState;
  /** The instance's relative share of traffic. An instance with weight 0 receives none. */
  readonly weight: number;
  /** Free-form strings by which clients can select instances. */
  readonly tags: readonly string[];
  /** Arbitrary metadata, such as `zone`. */
  readonly attrs: Readonly<Record<string, string>>;
  /** Additional endpoints (`ip:port`), keyed by a tag such as `lan`. */
  readonly addresses: Readonly<Record<string, string>>;
  /** The HTTP routes that the instance declares, such as `shop.example.com/api`. They may be invalid. */
  readonly routes?: readonly string[] | undefined;
  /** The Docker or Podman ID of its container, if it runs in one. */
  readonly container?: string | undefined;
  /** Set if no health check confirms the state, because the instance has none or its agent cannot reach it. */
  readonly unchecked?: true | undefined;
  /** Present if the node has node-level checks. */
  readonly host?: HostHealth | undefined;
  /** Present if the instance was registered in Consul's format. */
  readonly consul?: ConsulDetails | undefined;
}

/** Node-level checks. A critical check makes every instance on the node unhealthy. */
export interface HostHealth {
  /** The state that the instance would have without these checks. */
  readonly state: ServiceState;
  /** The result of each node-level check. */
  readonly checks: readonly HostCheck[];
}

/** The result of a node-level check. */
export type HostCheck = CheckResult;

/** An instance as supplied by its writer. The weight is derived from the state and the `weight` attribute. */
export interface InstanceDefinition extends Omit<Instance, 'weight' | 'addresses'> {
  readonly addresses?: Instance['addresses'];
  /** Where the instance is defined: `docker:web-1`, `file:/etc/roster/db.toml`, `program:server.js`. */
  readonly origin: string;
}

export type InstanceName = Pick<Instance, 'name' | 'id'>;

/** The field order is fixed, so that an unchanged instance causes no write. */
export function toDocument(definition: InstanceDefinition): object {
  const { name, id, ip, port, protocol, state, tags, attrs, addresses, origin, node } = definition;
  // Every application may read the catalog.
  const hideOutput = <T extends { checks: readonly CheckResult[] }>(owner: T | undefined) =>
    owner && { ...owner, checks: owner.checks.map(hideCommandOutput) };
  const [host, consul] = [hideOutput(definition.host), hideOutput(definition.consul)];
  const weight = state === 'up' ? parseWeightAttribute(attrs) : 0;
  const routes = definition.routes?.length ? definition.routes : undefined;
  const fields = { name, id, ip, port, protocol, state, weight, tags, attrs, addresses, origin, host, node, consul };
  return { ...fields, routes, container: definition.container, unchecked: definition.unchecked };
}

/** Ignores unknown fields, which newer agents and other writers may add. */
export function parseInstanceDocument({ name, id }: InstanceName, text: string): Instance | InvalidRecord {
  const fields = parseObject(text);
  return fields instanceof InvalidRecord ? fields : parseInstanceFields({ name, id }, fields);
}

function parseInstanceFields(
  { name, id }: InstanceName,
  fields: Readonly<Record<string, unknown>>,
): Instance | InvalidRecord {
  const { ip, port, protocol = 'tcp', state = 'up', weight = 1, tags = NO_TAGS, routes, container } = fields;
  const attrs = parseStringMap(fields.attrs);
  const addresses = parseStringMap(fields.addresses);
  if (!isString(ip) || !isInstanceAddress(ip)) return invalidField('ip', 'an IP address without a zone');
  if (!isIntegerUpTo(port, PORT_MAX)) return invalidField('port', `an integer from 0 to ${PORT_MAX}`);
  if (!isOneOf(protocol, PROTOCOLS)) return invalidField('protocol', `one of ${PROTOCOLS.join(', ')}`);
  if (!isOneOf(state, STATES)) return invalidField('state', `one of ${STATES.join(', ')}`);
  if (!isIntegerUpTo(weight, Number.MAX_SAFE_INTEGER)) return invalidField('weight', 'a non-negative integer');
  if (!Array.isArray(tags) || !tags.every(isString)) return invalidField('tags', 'a list of strings');
  if (attrs === undefined) return invalidField('attrs', 'an object with string values');
  if (addresses === undefined) return invalidField('addresses', 'an object with string values');
  const host = parseHostHealth(fields.host);
  const consul = parseConsulDetails(fields.consul);
  const node = isString(fields.node) && fields.node !== '' ? fields.node : readNodeFromId(id);
  return {
    name,
    id,
    ip,
    port,
    protocol,
    state,
    weight,
    tags: tags.length === 0 ? NO_TAGS : tags,
    attrs,
    addresses,
    ...(host && { host }),
    ...(node && { node }),
    ...(consul && { consul }),
    // Other writers may use these fields for something else, which must not invalidate the instance.
    ...(isStringList(routes) && { routes }),
    ...(isString(container) && { container }),
    ...(fields.unchecked === true && { unchecked: true }),
  };
}

/** Drops the `__proto__` key, which is unsafe for callers that copy the map. */
function parseStringMap(value: unknown = NO_ENTRIES): Readonly<Record<string, string>> | undefined {
  if (!isObject(value)) return undefined;
  const { __proto__: _, ...map } = value;
  const values = Object.values(map);
  if (values.length === 0) return NO_ENTRIES;
  return values.every(isString) ? (map as Record<string, string>) : undefined;
}

/**
 * Other writers store a hostname in `host`, so an unrecognized value is ignored instead of invalidating the instance.
 */
function parseHostHealth(value: unknown): HostHealth | undefined {
  if (!isObject(value) || !isOneOf(value.state, STATES)) return undefined;
  const checks = parseCheckResults(value.checks);
  return checks && { state: value.state, checks };
}

/** Returns `ip:port`, with brackets around an IPv6 address. */
export function formatEndpoint({ ip, port }: Pick<Instance, 'ip' | 'port'>): string {
  return ip.includes(':') ? `[${ip}]:${port}` : `${ip}:${port}`;
}

/** The protocol comes from the ID; see {@link formatDefaultId}. */
export function parseEndpointRecord({ name, id }: InstanceName, text: string): Instance | InvalidRecord {
  const [, v6, v4, digits] = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(text) ?? [];
  const protocol = PROTOCOLS.find((candidate) => id.endsWith(`:${candidate}`));
  const instance = parseInstanceFields({ name, id }, { ip: v6 ?? v4, port: Number(digits), protocol });
  if (instance instanceof InvalidRecord || instance.port === 0) {
    return new InvalidRecord('the value must be ip:port, with an IP address and a port from 1 to 65535');
  }
  return instance;
}

/** Returns `<hostname>:<unit>:<port>`, followed by the protocol unless it is TCP. */
export function formatDefaultId(hostname: string, unit: string, port: number, protocol: Protocol): string {
  return `${hostname}:${unit}:${port}${protocol === 'tcp' ? '' : `:${protocol}`}`;
}

/** The form of {@link formatDefaultId}, which may be followed by `@<address>`. */
const DEFAULT_ID = /^([^:]+):([^:]+):\d+(?::(?:udp|sctp))?(?:@.+)?$/;

/** Returns undefined unless `id` is a default ID. */
export function readNodeFromId(id: string): string | undefined {
  return DEFAULT_ID.exec(id)?.[1];
}

/**
 * `records` are the instance's values in all layouts. Only a document has an `origin`, so the default ID stands in for
 * it in the `address` layout, and after the container has stopped.
 */
export function readContainerName(id: string, records: readonly string[]): string | undefined {
  const origin = records.map((text) => parseObjectOrEmpty(text).origin).find(isString);
  return origin === undefined ? DEFAULT_ID.exec(id)?.[2] : /^docker:(.+)$/.exec(origin)?.[1];
}

/** The weight that an instance has while it is `up`. */
export function parseWeightAttribute(attrs: Instance['attrs']): number {
  const weight = Number(attrs.weight ?? 1);
  return Number.isInteger(weight) && weight >= 0 ? weight : 1;
}
