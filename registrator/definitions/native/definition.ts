/**
 * Validates a single service in a native definition. Also accepts Consul's field names. Every error names the offending
 * field. Unknown fields are errors, so that a misspelled `check` does not go unnoticed.
 */

import { isIP } from 'node:net';
import { z } from 'zod';
import { CHECK_INTERVAL_MIN_MS } from '../../../health-checks/check.ts';
import { parseStatuses } from '../../../health-checks/statuses.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { PROTOCOLS } from '../../../model/services/instance.ts';
import { isInstanceAddress } from '../../../model/services/ip-address.ts';
import { findNameError, trimAndUnquote } from '../../../model/services/name-rules.ts';
import { OVERRIDE_WEIGHT_MAX } from '../../../model/services/override.ts';
import { findReadKeyError, READS_MAX } from '../../../model/services/reads.ts';
import { withPort } from '../../address/tagged.ts';
import { splitList } from '../labels/settings.ts';

/** Maps alternative field names, most of them Consul's, to their Roster equivalents. */
export const FIELD_ALIASES: Readonly<Record<string, string>> = {
  address: 'ip',
  meta: 'attrs',
  checks: 'check',
  route: 'routes',
  args: 'command',
  tagged_addresses: 'addresses',
  header: 'headers',
  status: 'initial',
  success_before_passing: 'rise',
  failures_before_critical: 'fall',
  grpc_use_tls: 'tls',
  tcp_use_tls: 'tls',
};
/** Purely descriptive Consul fields. */
export const IGNORED_FIELDS = new Set(['check_id', 'notes', 'service_id']);
/** Consul fields that are accepted for compatibility but have no effect, and so produce a warning. */
export const NO_OP_FIELDS = new Set([
  'enable_tag_override',
  'kind',
  'token',
  'weights',
  'failures_before_warning',
  'deregister_critical_service_after',
]);

/**
 * Converts strings to numbers and booleans. YAML scalars are read as strings, because YAML's implicit typing would
 * mangle `1.10` and `no`.
 */
const coerceScalar = (value: unknown): unknown => {
  if (typeof value !== 'string') return value;
  if (/^\d+$/.test(value)) return Number(value);
  // The spellings of YAML 1.2's core schema.
  return /^(?:true|True|TRUE)$/.test(value) ? true : /^(?:false|False|FALSE)$/.test(value) ? false : value;
};

const HOUR_MS = 3_600_000;
/** Maximum time between heartbeats. Long enough for a monthly job to send one heartbeat per run. */
const TTL_MAX_DAYS = 35;

const duration = (minMs: number, maxMs = HOUR_MS, max = 'one hour') =>
  z
    .union([z.number(), z.string()], { error: 'expected a duration such as "500ms", "2s" or "1m30s"' })
    .transform((value) => parseDuration(value, 'ms') ?? Number.NaN)
    .refine((ms) => ms >= minMs && ms <= maxMs, {
      error:
        `expected a duration between ${minMs} milliseconds and ${max}, such as "500ms", "2s" or "1m"; a number ` +
        'without a unit means milliseconds',
    });

const keyPart = z
  .string()
  .transform(trimAndUnquote)
  .superRefine((text, context) => {
    const fault = findNameError(text);
    if (fault !== undefined) context.addIssue({ code: 'custom', message: `"${text}" is not allowed: ${fault}` });
  });
const address = z
  .string()
  .refine((text) => isIP(text) !== 0, { error: 'expected an IPv4 or IPv6 address, not a hostname', abort: true })
  .refine(isInstanceAddress, {
    error: 'expected an address without a zone (%), because other hosts cannot use zoned addresses',
  });
/** Explicit `port` value for a service with no port, so that omitting the field is still an error. */
export const NO_PORT = 'none';
const PORT_ERROR = 'expected a single port from 1 to 65535 (the port that clients connect to)';
const WEIGHT_ERROR = `expected an integer from 0 to ${OVERRIDE_WEIGHT_MAX}`;
const port = z.preprocess(coerceScalar, z.int({ error: PORT_ERROR }).min(1).max(65_535));
const text = z.string({ error: 'expected a string; put the value in quotes' });
const attribute = z.union([z.string(), z.number(), z.boolean()]).transform(String);
const threshold = z.preprocess(coerceScalar, z.int().min(1).max(100));
const flag = z.preprocess(coerceScalar, z.boolean());
const hostPort = z.string().regex(/^(?:\[[^\]]+\]|[^:]+):\d+$/, { error: 'expected true or "host:port"' });
const command = z
  .array(text)
  .min(1)
  .transform((words) => words as [string, ...string[]]);

const readsSchema = z
  .union([z.string().transform(splitList), z.array(text)], { error: 'expected a list of keys' })
  .superRefine((keys, context) => {
    const fault =
      keys.length > READS_MAX ? `too many keys; the limit is ${READS_MAX}` : keys.map(findReadKeyError).find(Boolean);
    if (fault !== undefined) context.addIssue({ code: 'custom', message: fault });
  });

export const PROBES = ['http', 'tcp', 'grpc', 'command', 'ttl'] as const;

const check = z
  .strictObject({
    /** A path on the registered address, or a full HTTP or HTTPS URL. */
    http: z.string().regex(/^(?:\/|https?:\/\/)/, { error: 'expected a path ("/health") or an http(s) URL' }),
    /** `true` for the registered address, or another `host:port`. */
    tcp: z.preprocess(coerceScalar, z.union([z.literal(true), hostPort], { error: 'expected true or "host:port"' })),
    /** gRPC health checking protocol: `true` for the whole server, or a service name. */
    grpc: z.preprocess(coerceScalar, z.union([z.literal(true), z.string()])),
    /** A command to run on this host, with its arguments. */
    command,
    /** Maximum time between heartbeats. */
    ttl: duration(1_000, TTL_MAX_DAYS * 24 * HOUR_MS, `${TTL_MAX_DAYS} days`),
    tls: flag,
    tls_skip_verify: flag,
    tls_server_name: text,
    /** HTTP status codes that count as passing, such as "200-299,404". */
    accept_status: z
      .union([z.number(), z.string()])
      .transform((value) => parseStatuses(String(value)))
      .refine((ranges) => ranges !== undefined, { error: 'expected HTTP status codes, such as "200-299,404"' }),
    /** Use Consul's semantics: warnings count as passing, and redirects are followed. */
    consul: flag,
    disable_redirects: flag,
    method: z.string(),
    headers: z.record(z.string(), z.union([z.string(), z.array(z.string()).transform((values) => values.join(', '))])),
    interval: duration(CHECK_INTERVAL_MIN_MS),
    timeout: duration(10),
    rise: threshold,
    fall: threshold,
    grace: duration(0),
    initial: z.enum(['up', 'starting', 'passing', 'critical', 'warning']).transform((word) => {
      // A warning does not take a service out of rotation.
      return word === 'starting' || word === 'critical' ? ('starting' as const) : ('up' as const);
    }),
    /** Consul check fields that are accepted and ignored. */
    id: z.string(),
    name: z.string(),
  })
  .partial()
  .refine((value) => PROBES.filter((kind) => value[kind] !== undefined).length === 1, {
    error: `expected exactly one of ${PROBES.map((kind) => `"${kind}"`).join(', ')}`,
  });

const addressFields = z.object({ address: z.string().min(1), port: port.optional() });
const taggedAddress = z.preprocess(
  (value) =>
    typeof value === 'object' && value !== null
      ? Object.fromEntries(Object.entries(value).map(([name, item]) => [name.toLowerCase(), item]))
      : value,
  addressFields,
);

const fields = z.strictObject({
  name: keyPart,
  id: keyPart.optional(),
  ip: z.preprocess((value) => (value === '' ? undefined : value), address.optional()),
  /** Becomes 0 for a service without a port. */
  port: z.union([z.literal(NO_PORT).transform(() => 0), port], { error: PORT_ERROR }),
  protocol: z
    .string()
    .toLowerCase()
    .pipe(z.enum(PROTOCOLS, { error: `expected one of ${PROTOCOLS.join(', ')}` }))
    .optional(),
  tags: z.union([z.string().transform(splitList), z.array(text)], { error: 'expected a list of strings' }).optional(),
  /** Not validated here, because an invalid route must not prevent registration. */
  routes: z
    .union([z.string().transform((list) => [list]), z.array(text)], { error: 'expected a list of routes' })
    .optional(),
  attrs: z.record(z.string(), attribute).optional(),
  /** Overrides the `weight` attribute. */
  weight: z.preprocess(coerceScalar, z.int({ error: WEIGHT_ERROR }).min(0).max(OVERRIDE_WEIGHT_MAX)).optional(),
  /** The keys that the service reads. A trailing slash denotes every key under that prefix. */
  reads: readsSchema.optional(),
  /** Additional addresses, keyed by tag: `ip`, `ip:port`, or a Consul-style object with `address` and `port`. */
  addresses: z.record(z.string(), z.union([z.string().min(1), taggedAddress])).optional(),
  check: z.union([check.transform((single) => [single]), z.array(check)]).optional(),
});

/** The fields at each level of a definition. The reference and the JSON Schema are generated from them. */
export const FIELD_SHAPES = { service: fields.shape, check: check.shape, address: addressFields.shape };

const service = fields
  .refine(({ port, check }) => port > 0 || ![check ?? []].flat().some(needsPort), {
    path: ['check'],
    error: 'the service has no port, so the check requires a full URL or "host:port"',
  })
  .refine(({ port, check }) => port > 0 || ![check ?? []].flat().some(({ grpc }) => grpc !== undefined), {
    path: ['check'],
    error: 'the service has no port, which a gRPC check requires; set the port or use another type of check',
  })
  .transform(({ addresses, ...rest }) => ({
    ...rest,
    addresses: addresses && normalizeAddresses(addresses, rest.port),
  }));

function needsPort({ http, tcp }: z.output<typeof check>): boolean {
  return http?.startsWith('/') === true || tcp === true;
}

/** Returns `ip:port` for each tag. The port defaults to the service's port. */
function normalizeAddresses(
  addresses: NonNullable<z.output<typeof fields>['addresses']>,
  port: number,
): Record<string, string> {
  const complete = Object.entries(addresses).map(([tag, given]): [string, string] => {
    const [address, own = port] = typeof given === 'string' ? [given] : [given.address, given.port];
    return [tag.toLowerCase(), withPort(address, own)];
  });
  return Object.fromEntries(complete);
}

/** A validated service from a definition file. Durations are in milliseconds. */
export type ServiceDefinition = z.output<typeof service>;

/** Thrown for an invalid definition. The message has one line per error, each naming the field. */
export class DefinitionError extends Error {
  override name = 'DefinitionError';
}

/**
 * Validates one service. Error messages refer to it as `path`.
 * @throws DefinitionError if the service is invalid
 */
export function parseServiceDefinition(data: unknown, path: string, warnings: string[] = []): ServiceDefinition {
  const result = service.safeParse(canonicalizeFields(data, path, warnings));
  if (result.success) return result.data;
  throw new DefinitionError(result.error.issues.flatMap((issue) => formatIssue(issue, path)).join('\n'));
}

/** Converts field names to Roster's, including inside checks. Accepts any case and Consul's names. */
function canonicalizeFields(data: unknown, path: string, warnings: string[]): unknown {
  if (Array.isArray(data)) return data.map((item, at) => canonicalizeFields(item, `${path}[${at}]`, warnings));
  if (typeof data !== 'object' || data === null) return data;
  const fields: Record<string, unknown> = {};
  let consul = false;
  for (const [rawName, value] of Object.entries(data)) {
    const words = rawName.replace(/([a-z])([A-Z])/g, '$1_$2').replace(/([A-Z])([A-Z][a-z])/g, '$1_$2');
    const snake = words.toLowerCase();
    if (NO_OP_FIELDS.has(snake) && value) warnings.push(`${path}.${rawName}: has no effect in a native definition`);
    if (IGNORED_FIELDS.has(snake) || NO_OP_FIELDS.has(snake)) continue;
    const name = FIELD_ALIASES[snake] ?? snake;
    // Native checks use `command` and HTTP paths, so `args` or a full URL indicates a Consul check.
    consul ||= snake === 'args' || (snake === 'http' && /^https?:/.test(String(value)));
    if (name in fields)
      throw new DefinitionError(`${path}: "${rawName}" and another field both set "${name}"; remove one of them`);
    fields[name] = name === 'check' ? canonicalizeFields(value, `${path}.check`, warnings) : value;
  }
  return consul ? { consul, ...fields } : fields;
}

function formatIssue(issue: z.core.$ZodIssue, path: string): string[] {
  const fieldPath = issue.path.reduce<string>(
    (prefix, part) => (typeof part === 'number' ? `${prefix}[${part}]` : `${prefix}.${String(part)}`),
    path,
  );
  // A union reports errors for every alternative. The alternative with the deepest error path is the best match.
  if (issue.code === 'invalid_union' && issue.errors.length > 0) {
    const deepest = issue.errors.toSorted((a, b) => maxPathDepth(b) - maxPathDepth(a))[0]!;
    if (maxPathDepth(deepest) > 0 || issue.message === 'Invalid input') {
      return deepest.flatMap((inner) => formatIssue({ ...inner, path: [...issue.path, ...inner.path] }, path));
    }
  }
  return [`${fieldPath}: ${issue.message}`];
}

function maxPathDepth(issues: readonly z.core.$ZodIssue[]): number {
  return Math.max(0, ...issues.map((issue) => issue.path.length));
}
