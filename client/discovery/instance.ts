/**
 * The keys and values of registered services in the layouts `json` and `address`: written by `roster registrator` and by
 * programs that register themselves, read by `resolve`.
 */
import { isIP, isIPv6 } from 'node:net';
import { z } from 'zod';

export const PROTOCOLS = ['tcp', 'udp', 'sctp'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

/**
 * The state of a service. Clients should use only services that are `up`.
 * - `starting`: it runs, but its checks have not passed yet;
 * - `failing`: a check fails;
 * - `draining`: it is about to stop and finishes its current work;
 * - `maintenance`: an operator has paused it.
 */
export type ServiceState = 'starting' | 'up' | 'failing' | 'draining' | 'maintenance';

/** A registered service of any host. */
export interface Instance {
  readonly name: string;
  readonly id: string;
  readonly ip: string;
  /** 0 if the service has no port. */
  readonly port: number;
  readonly protocol: Protocol;
  readonly state: ServiceState;
  readonly weight: number;
  readonly tags: readonly string[];
  readonly attrs: Readonly<Record<string, string>>;
  /** Further addresses by tag: `ip:port`. */
  readonly addresses: Readonly<Record<string, string>>;
  /** Present if its host has checks of its own. */
  readonly host?: HostHealth | undefined;
}

/** What the checks of a host say. A critical one takes all services of the host out of use. */
export interface HostHealth {
  /** The state that the service would have without them. */
  readonly state: ServiceState;
  readonly checks: readonly HostCheck[];
}

export interface HostCheck {
  readonly id: string;
  readonly name: string;
  readonly status: 'passing' | 'warning' | 'critical';
  readonly notes: string;
  /** What the check said when it got this status. */
  readonly output: string;
  /** What it does: `http`, `tcp`, `grpc`, `script`, `ttl` or `maintenance`. */
  readonly type: string;
}

/** What a service is registered with. */
export interface RegisteredService extends Omit<Instance, 'weight' | 'addresses'> {
  readonly addresses?: Instance['addresses'];
  /** Where the service is defined, for people: `docker:web-1`, `program:server.js`. */
  readonly origin: string;
}

/** Returns `<hostname>:<unit>:<port>`, followed by the protocol unless it is TCP. */
export function defaultId(hostname: string, unit: string, port: number, protocol: Protocol): string {
  return `${hostname}:${unit}:${port}${protocol === 'tcp' ? '' : `:${protocol}`}`;
}

/** Normalizes a prefix: `/services`, `services/` and `services` are equal, and the empty prefix is the root. */
export function normalPrefix(prefix: string): string {
  const inner = prefix.replace(/^\/+|\/+$/g, '');
  return inner === '' ? '' : `/${inner}`;
}

/** Returns the key of a service; `prefix` is a {@link normalPrefix}. */
export function serviceKey(prefix: string, service: Pick<Instance, 'name' | 'id'>): string {
  return `${prefix}/${service.name}/${service.id}`;
}

/** The fields of the layout `json`. Equal services have equal documents. */
export function documentOf(service: RegisteredService): object {
  const { name, id, ip, port, protocol, state, tags, attrs, addresses, origin, host } = service;
  return { name, id, ip, port, protocol, state, weight: weightOf(service), tags, attrs, addresses, origin, host };
}

/** Returns the attribute `weight`, by default 1; 0 if the service should get no new work. */
export function weightOf({ state, attrs }: Pick<Instance, 'state' | 'attrs'>): number {
  if (state !== 'up') return 0;
  const weight = Number(attrs.weight ?? 1);
  return Number.isInteger(weight) && weight >= 0 ? weight : 1;
}

/** Whether other hosts can use the address. A zone, as in `fe80::1%eth0`, names an interface of one host. */
export function isInstanceAddress(text: string): boolean {
  return isIP(text) !== 0 && !text.includes('%');
}

const port = z.int().min(1).max(65_535);
const STATES = ['starting', 'up', 'failing', 'draining', 'maintenance'] as const satisfies readonly ServiceState[];
const text = z.string().default('');
const hostHealth = z.object({
  state: z.enum(STATES),
  checks: z.array(
    z.object({
      id: z.string(),
      name: text,
      status: z.enum(['passing', 'warning', 'critical']),
      notes: text,
      output: text,
      type: text,
    }),
  ),
});
const document = z.object({
  ip: z.string().refine(isInstanceAddress),
  port: z.union([z.literal(0), port]),
  protocol: z.enum(PROTOCOLS).default('tcp'),
  state: z.enum(STATES).default('up'),
  weight: z.int().min(0).default(1),
  tags: z.array(z.string()).default([]),
  attrs: z.record(z.string(), z.string()).default({}),
  addresses: z.record(z.string(), z.string()).default({}),
  // Documents of other programs can have a field with this name.
  host: hostHealth.optional().catch(undefined),
});

/** Returns undefined if the key or value has another form, because other programs may write below the prefix. */
export function readInstance(root: string, key: string, value: string): Instance | undefined {
  const [, name, id] = /^([^/]+)\/([^/]+)$/.exec(key.slice(root.length)) ?? [];
  if (name === undefined || id === undefined) return undefined;
  if (value.startsWith('{')) {
    const read = document.safeParse(parsed(value));
    return read.success ? { name, id, ...read.data } : undefined;
  }
  const [, v6, v4, digits] = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(value) ?? [];
  const ip = v6 ?? v4 ?? '';
  const number = port.safeParse(Number(digits));
  if (!isInstanceAddress(ip) || !number.success) return undefined;
  const protocol = PROTOCOLS.find((one) => id.endsWith(`:${one}`)) ?? 'tcp';
  return { name, id, ip, port: number.data, protocol, state: 'up', weight: 1, tags: [], attrs: {}, addresses: {} };
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns `ip:port`, with an IPv6 address in brackets. */
export function formatPlace({ ip, port }: Pick<Instance, 'ip' | 'port'>): string {
  return `${isIPv6(ip) ? `[${ip}]` : ip}:${port}`;
}
