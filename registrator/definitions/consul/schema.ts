/**
 * Parses Consul service and check definitions, from both files and the API. Like Consul, it ignores case and
 * underscores in field names. Its output is also valid input, and is the format saved in the state directory.
 */
import { z } from 'zod';
import { isObject } from '../../../model/json.ts';
import { CHECK_STATUSES } from '../../../model/services/check-result.ts';
import { CONSUL_WEIGHT_MAX } from '../../../model/services/consul-details.ts';
import { RequestError } from '../../request-error.ts';

/** The metadata key that declares a service's routes. */
export const ROUTE_META_KEY = 'roster-route';

const NO_MESH_MESSAGE = 'Roster does not provide a service mesh';
const ROUTES_HINT = `in Consul's format, set the metadata key ${ROUTE_META_KEY}`;
const SUPPORTED_CHECKS_HINT = 'use an HTTP, TCP, gRPC, script or TTL check';

/** Go clients send every unset field with its zero value. */
export function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null ? Object.values(value).every(isEmpty) : !value;
}

/** Lowercases an object's field names and strips their underscores. */
export function normalizeFieldNames(data: unknown): unknown {
  if (!isObject(data)) return data;
  return Object.fromEntries(
    Object.entries(data).map(([name, value]) => [name.toLowerCase().replaceAll('_', ''), value]),
  );
}

/** Merges repeated HCL blocks, which are parsed as a list of objects. */
const mergeBlocks = (value: unknown): unknown =>
  Array.isArray(value) && value.every(isObject) ? Object.fromEntries(value.flatMap(Object.entries)) : value;

const fields = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.preprocess((value) => normalizeFieldNames(mergeBlocks(value)), z.strictObject(shape));
const map = <T extends z.ZodType>(value: T) => z.preprocess(mergeBlocks, z.record(z.string(), value)).nullish();
const list = <T extends z.ZodType>(item: T) => z.preprocess((value) => [value].flat(), z.array(item));
const scalar = z.union([z.string(), z.number(), z.boolean()], { error: 'expected a string' }).transform(String);
const text = z.string().nullish();
const flag = z.union([z.boolean(), z.stringbool()], { error: 'expected true or false' }).nullish();
const integer = (max: number) =>
  z
    .preprocess(
      (value) => (typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value),
      z
        .int({ error: `expected an integer from 0 to ${max}` })
        .min(0)
        .max(max),
    )
    .nullish();
/** Numbers are in nanoseconds, which is how Go encodes durations. */
const duration = z
  .union([z.string(), z.number().transform((ns) => `${ns}ns`)], { error: 'expected a duration such as "10s"' })
  .nullish();
const unsupported = (reason: string) =>
  z
    .unknown()
    .refine(isEmpty, { error: `is not supported: ${reason}` })
    .transform(() => undefined)
    .optional();
const tenancy = z.enum(['', 'default'], { error: 'is not supported: only "default" exists' }).nullish();
/** Schema for fields that only matter in combination with an unsupported field. */
const ignored = z.unknown().optional();

const check = fields({
  id: text,
  checkid: text,
  name: text,
  notes: text,
  serviceid: text,
  status: z
    .enum([...CHECK_STATUSES, ''], { error: "Status for checks must be 'passing', 'warning' or 'critical'" })
    .nullish(),
  args: z.array(scalar).nullish(),
  scriptargs: z.array(scalar).nullish(),
  script: text,
  http: text,
  method: text,
  header: map(list(z.string())),
  body: text,
  disableredirects: flag,
  tcp: text,
  tcpusetls: flag,
  grpc: text,
  grpcusetls: flag,
  tlsservername: text,
  tlsskipverify: flag,
  ttl: duration,
  interval: duration,
  timeout: duration,
  deregistercriticalserviceafter: duration,
  successbeforepassing: integer(100),
  failuresbeforewarning: integer(100),
  failuresbeforecritical: integer(100),
  outputmaxsize: integer(2 ** 31),
  token: text,
  namespace: tenancy,
  partition: tenancy,
  dockercontainerid: unsupported(`${SUPPORTED_CHECKS_HINT} instead of a Docker check`),
  udp: unsupported(SUPPORTED_CHECKS_HINT),
  h2ping: unsupported(SUPPORTED_CHECKS_HINT),
  osservice: unsupported(SUPPORTED_CHECKS_HINT),
  aliasnode: unsupported(`${SUPPORTED_CHECKS_HINT} instead of an alias check`),
  aliasservice: unsupported(`${SUPPORTED_CHECKS_HINT} instead of an alias check`),
  shell: ignored,
  h2pingusetls: ignored,
  exposedport: ignored,
});

const service = fields({
  id: text,
  name: z.string({ error: 'Missing service name' }).min(1, { error: 'Missing service name' }),
  tags: z.array(scalar).nullish(),
  address: text,
  port: integer(65_535),
  taggedaddresses: map(
    z.preprocess(
      (value) => (typeof value === 'string' ? { address: value } : value),
      fields({ address: z.string().min(1), port: integer(65_535) }),
    ),
  ),
  meta: map(scalar),
  weights: fields({ passing: integer(CONSUL_WEIGHT_MAX), warning: integer(CONSUL_WEIGHT_MAX) }).nullish(),
  enabletagoverride: flag,
  check: list(check).nullish(),
  checks: list(check).nullish(),
  token: text,
  connect: z.unknown().optional(),
  namespace: tenancy,
  partition: tenancy,
  kind: unsupported(NO_MESH_MESSAGE),
  route: unsupported(ROUTES_HINT),
  routes: unsupported(ROUTES_HINT),
  proxy: unsupported(NO_MESH_MESSAGE),
  socketpath: unsupported('services require an address and a port'),
  ports: unsupported('register one service for each port'),
  locality: ignored,
});

/** `serviceid` is set only if the check was defined separately from its service. */
export type ConsulCheck = Omit<z.output<typeof check>, 'id'> & { readonly id: string };

export type ConsulService = Omit<z.output<typeof service>, 'id' | 'check' | 'checks'> & {
  /** Unique only within this agent. */
  readonly id: string;
  readonly checks: readonly ConsulCheck[];
};

/**
 * Fills in default IDs as Consul does.
 * @throws RequestError if the definition is invalid
 */
export function parseConsulService(data: unknown): ConsulService {
  const { check: first, checks: others, ...rest } = parseWithSchema(service, data);
  const id = rest.id || rest.name;
  const definedChecks = [...(first ?? []), ...(others ?? [])].filter((each) => !isEmpty(each));
  const checks = definedChecks.map((each, at) => ({
    ...each,
    id: each.checkid || each.id || `service:${id}${definedChecks.length > 1 ? `:${at + 1}` : ''}`,
  }));
  return withChecks({ ...rest, id, checks: [] }, checks);
}

/**
 * Parses a standalone check definition.
 * @throws RequestError if the definition is invalid
 */
export function parseConsulCheck(data: unknown): ConsulCheck {
  const parsed = parseWithSchema(check, data);
  const id = parsed.checkid || parsed.id || parsed.name;
  if (!id) throw new RequestError(400, 'Missing check name');
  return { ...parsed, id };
}

/** Adds checks, replacing existing checks with the same ID. */
export function withChecks(definition: ConsulService, added: readonly ConsulCheck[]): ConsulService {
  const byId = new Map([...definition.checks, ...added].map((each) => [each.id, each]));
  return { ...definition, checks: [...byId.values()] };
}

/** Lists the unsupported parts of a definition. The service is still registered without them. */
export function listUnsupportedFields({ connect, token, checks, enabletagoverride }: ConsulService): string[] {
  const { sidecarservice, native } = Object(normalizeFieldNames(mergeBlocks(connect))) as Record<string, unknown>;
  return [
    (sidecarservice || native) && `connect: ${NO_MESH_MESSAGE}, so there is no sidecar and no mutual TLS`,
    enabletagoverride &&
      'enable_tag_override: the catalog API cannot change the tags; register the service again instead',
    (token || checks.some((each) => each.token)) && 'token: the agent registers services with its own credentials',
  ].filter((reason) => typeof reason === 'string');
}

export const DECODE_ERROR_PREFIX = 'Request decode failed: ';

function parseWithSchema<T>(schema: z.ZodType<T>, data: unknown): T {
  if (!isObject(data)) throw new RequestError(400, `${DECODE_ERROR_PREFIX}expected an object`);
  const result = schema.safeParse(data);
  if (result.success) return result.data;
  const { path, message } = result.error.issues[0]!;
  const field = path.join('.').replace(/^check\.0/, 'check');
  throw new RequestError(400, `${DECODE_ERROR_PREFIX}${[field, message].filter(Boolean).join(': ')}`);
}
