/**
 * Reads the service registrations of Consul's agent API. Like Consul, it accepts field names in any case, with and
 * without underscores. Fields that Roster cannot honour are refused instead of ignored.
 */
import { z } from 'zod';
import { parseDuration } from '../../lib/flags/duration.ts';
import { formatDefaultId, PROTOCOLS } from '../../model/services/instance.ts';
import { Refusal } from '../api/refusal.ts';
import { definedService, type RegistrationForm } from '../api/registration.ts';
import { NO_PORT } from '../files/definition.ts';

export const CONSUL_STATUSES = ['passing', 'warning', 'critical'] as const;

/** An id that gliderlabs/registrator makes: `<hostname>:<container>:<port>`, for UDP with `:udp`. */
const REGISTRATOR_ID = new RegExp(`^[^:]+:[^:]+:\\d+(?::(${PROTOCOLS.join('|')}))?$`);

const text = z.string().nullish();
const flag = z.boolean().nullish();
const weight = z.int().min(0).max(65_535).nullish();
const count = z.int().min(0).max(100).nullish();
/** A field that Roster does not support: it may only be empty. */
const unsupported = (reason: string) =>
  z.union([z.literal(['', false]), z.null()], { error: `is not supported: ${reason}` }).optional();
/** A field that makes no difference here. */
const ignored = z.unknown().optional();

const check = z.strictObject({
  id: text,
  checkid: text,
  name: text,
  notes: text,
  status: z.enum([...CONSUL_STATUSES, ''], { error: "must be 'passing', 'warning' or 'critical'" }).nullish(),
  args: z.array(z.string()).nullish(),
  scriptargs: z.array(z.string()).nullish(),
  script: text,
  http: text,
  method: text,
  header: z.record(z.string(), z.array(z.string())).nullish(),
  tcp: text,
  tcpusetls: flag,
  grpc: text,
  grpcusetls: flag,
  ttl: text,
  tlsskipverify: flag,
  interval: text,
  timeout: text,
  successbeforepassing: count,
  failuresbeforewarning: count,
  failuresbeforecritical: count,
  deregistercriticalserviceafter: text,
  serviceid: text,
  exposedport: ignored,
  outputmaxsize: ignored,
  namespace: ignored,
  partition: ignored,
  body: unsupported('HTTP checks cannot send a request body'),
  tlsservername: text,
  shell: unsupported('use an HTTP, TCP or script check instead of a Docker check'),
  dockercontainerid: unsupported('use an HTTP, TCP or script check instead of a Docker check'),
  disableredirects: flag,
  udp: unsupported('use a TCP, HTTP, gRPC or TTL check'),
  h2ping: unsupported('use a TCP, HTTP, gRPC or TTL check'),
  h2pingusetls: ignored,
  osservice: unsupported('use a TCP, HTTP, gRPC or TTL check'),
  aliasnode: unsupported('use a TCP, HTTP, gRPC or TTL check instead of an alias check'),
  aliasservice: unsupported('use a TCP, HTTP, gRPC or TTL check instead of an alias check'),
});
export type ConsulCheck = z.infer<typeof check>;

const service = z.strictObject({
  id: text,
  name: z.string({ error: 'Missing service name' }).min(1, { error: 'Missing service name' }),
  tags: z.array(z.string()).nullish(),
  port: z.int().nullish(),
  address: text,
  meta: z.record(z.string(), z.string()).nullish(),
  weights: z.looseObject({ passing: weight, warning: weight }).nullish(),
  enabletagoverride: flag,
  check: check.nullish(),
  checks: z.array(check).nullish(),
  kind: unsupported('Roster does not provide a service mesh'),
  proxy: unsupported('Roster does not provide a service mesh'),
  connect: ignored,
  socketpath: unsupported('services require an address and a port'),
  taggedaddresses: z.record(z.string(), z.unknown()).nullish(),
  token: ignored,
  namespace: ignored,
  partition: ignored,
  locality: ignored,
});
export type ConsulService = z.infer<typeof service>;

/** @throws Refusal with the first mistake */
export function readConsulService(body: unknown): ConsulService {
  return read(service, plain(body));
}

/** @throws Refusal with the first mistake */
export function readConsulCheck(body: unknown): ConsulCheck {
  return read(check, plainFields(body));
}

/** The id of a service in Consul's API, which is unique on this agent only. */
export function consulId({ id, name }: ConsulService): string {
  return id || name;
}

/** Returns all checks of a service with the ids that Consul gives them. */
export function checksWithIds(service: ConsulService): (ConsulCheck & { id: string })[] {
  const checks = [service.check, ...(service.checks ?? [])].filter((one) => one !== undefined && one !== null);
  const base = `service:${consulId(service)}`;
  return checks.map((one, i) => ({
    ...one,
    id: one.checkid || one.id || (checks.length > 1 ? `${base}:${i + 1}` : base),
  }));
}

/**
 * Returns the registration with the checks that callers added to `before` one by one. Consul drops them only at
 * `?replace-existing-checks`. Only such a check names its service.
 */
export function withAddedChecks(service: ConsulService, before: ConsulService): ConsulService {
  const own = checksWithIds(service);
  const added = checksWithIds(before).filter(({ id, serviceid }) => serviceid && own.every((check) => check.id !== id));
  return added.length === 0 ? service : { ...service, check: null, checks: [...own, ...added] };
}

/** Consul keeps all registrations when it restarts, so this form does, too, if the agent can. */
export const consulForm: RegistrationForm = (body, context, canKeep) => {
  const given = readConsulService(body);
  const alias = consulId(given);
  const [known, protocol = 'tcp'] = REGISTRATOR_ID.exec(alias) ?? [];
  const { port, address, weights } = given;
  const checks = checksWithIds(given);
  const fields = {
    name: given.name,
    // The ids of different agents must differ in the store. Those of registrator do already.
    id: known ?? formatDefaultId(context.hostname, alias, port ?? 0, 'tcp'),
    port: port || NO_PORT,
    protocol,
    ...(address ? { ip: address } : {}),
    tags: (given.tags ?? []).filter((tag) => protocol === 'tcp' || tag !== protocol),
    ...(given.taggedaddresses ? { addresses: given.taggedaddresses } : {}),
    attrs: { ...(weights?.passing ? { weight: weights.passing } : {}), ...given.meta },
    check: checks.map((one) => ownCheck(one, `${address}:${port}`)),
  };
  const defined = definedService(fields, 'consul', context);
  return {
    service: defined.service,
    alias,
    keep: canKeep,
    checks: defined.checks.map(({ definition }, i) => {
      const { id, grpc, status, deregistercriticalserviceafter: after } = checks[i]!;
      return {
        id,
        definition,
        place: placeOf(grpc),
        status: status || undefined,
        deregisterAfterMs: deregisterAfter(after),
      };
    }),
  };
};

/** Converts a check to the fields of a service file, which validates them. */
function ownCheck(given: ConsulCheck, ownPlace: string): object {
  const { http, tcp, grpc, ttl, status, header } = given;
  const args = given.args ?? given.scriptargs ?? [];
  // Registrator sends a whole command line as one argument.
  const line = given.script || (args.length === 1 && args[0]!.includes(' ') ? args[0] : undefined);
  const command = line === undefined ? args : ['/bin/sh', '-c', line];
  const fields = {
    http: httpTarget(http || undefined, ownPlace),
    tcp: tcp === ownPlace ? true : tcp || undefined,
    grpc: grpc ? grpcService(grpc) : undefined,
    command: command.length === 0 ? undefined : command,
    ttl: ttl || undefined,
    consul: true,
    disable_redirects: given.disableredirects || undefined,
    tls: http?.startsWith('https:') || given.grpcusetls || given.tcpusetls || undefined,
    tls_skip_verify: given.tlsskipverify || undefined,
    tls_server_name: given.tlsservername || undefined,
    method: given.method || undefined,
    headers: header ?? undefined,
    interval: given.interval || (ttl ? undefined : '10s'),
    timeout: given.timeout || undefined,
    rise: Math.max(1, given.successbeforepassing ?? 0),
    fall: Math.max(1, given.failuresbeforecritical ?? 0),
    grace: 0,
    initial: status || 'critical',
  };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/**
 * Returns the path of a URL at the address of the service. Registrator writes IPv6 addresses without brackets, which no
 * URL may contain.
 */
function httpTarget(url: string | undefined, ownPlace: string): string | undefined {
  const own = ['http', 'https'].map((scheme) => `${scheme}://${ownPlace}/`).find((start) => url?.startsWith(start));
  return own === undefined ? url : url!.slice(own.length - 1);
}

/** Splits `host:port/service`; the service is optional. */
function grpcService(target: string): string | true {
  const slash = target.indexOf('/');
  return slash < 0 ? true : target.slice(slash + 1) || true;
}

function placeOf(target: string | null | undefined): { ip: string; port: number } | undefined {
  const [, host, port] = /^\[?(.*?)\]?:(\d+)(?:\/.*)?$/.exec(target ?? '') ?? [];
  return host === undefined ? undefined : { ip: host, port: Number(port) };
}

/** Consul waits for at least one minute. */
function deregisterAfter(after: string | null | undefined): number | undefined {
  if (!after) return undefined;
  const ms = parseDuration(after, 'ms');
  if (ms === undefined)
    throw new Refusal(
      400,
      `DeregisterCriticalServiceAfter: "${after}" is not a valid duration; expected a value such as "90m"`,
    );
  return Math.max(ms, 60_000);
}

function read<T>(schema: z.ZodType<T>, data: unknown): T {
  const result = schema.safeParse(data);
  if (result.success) return result.data;
  const { path, message } = result.error.issues[0]!;
  throw new Refusal(400, `Request decode failed: ${[path.join('.'), message].filter(Boolean).join(': ')}`);
}

/** Returns the object with field names in lower case and without underscores, also in its checks. */
function plain(body: unknown): unknown {
  const fields = plainFields(body);
  if (typeof fields !== 'object' || fields === null) return fields;
  const { check: one, checks, weights, ...rest } = fields as Record<string, unknown>;
  return {
    ...rest,
    check: plainFields(one),
    checks: Array.isArray(checks) ? checks.map(plainFields) : checks,
    weights: plainFields(weights),
  };
}

export function plainFields(data: unknown): unknown {
  if (typeof data !== 'object' || data === null || Array.isArray(data)) return data;
  return Object.fromEntries(
    Object.entries(data).map(([name, value]) => [name.toLowerCase().replaceAll('_', ''), value]),
  );
}
