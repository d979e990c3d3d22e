/** Converts a Consul check definition to one that the agent can run. */
import { isIPv6 } from 'node:net';
import { CHECK_INTERVAL_MIN_MS } from '../../../health-checks/check.ts';
import type { CheckDefinition } from '../../../health-checks/definition.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { RequestError } from '../../request-error.ts';
import type { RegisteredCheck } from '../native/registration.ts';
import type { ConsulCheck } from './schema.ts';

const INTERVAL_DEFAULT_MS = 10_000;
/** Consul clamps shorter durations to these minimums. */
const CONSUL_INTERVAL_MIN_MS = 1_000;
const DEREGISTER_AFTER_MIN_MS = 60_000;
/** Keeps delays within the timer range, even with jitter. */
const TIMER_DAYS_MAX = 21;

/**
 * `serviceAddress` is the service's registered address.
 * @throws RequestError if the check is invalid
 */
export function toRegisteredCheck(
  check: ConsulCheck,
  serviceAddress: { address: string; port: number },
): RegisteredCheck {
  const { id, status, header } = check;
  const { place, ...probe } = parseProbe(check, serviceAddress);
  const intervalMs = parseCheckDuration(check, 'interval', TIMER_DAYS_MAX) ?? INTERVAL_DEFAULT_MS;
  const deregisterAfterMs = parseCheckDuration(check, 'deregistercriticalserviceafter');
  // Consul does not apply thresholds to TTL checks.
  const thresholds: Partial<ConsulCheck> = probe.ttl === undefined ? check : {};
  return {
    id,
    name: check.name || undefined,
    notes: check.notes || undefined,
    place,
    status: status || undefined,
    warnAfter: thresholds.failuresbeforewarning || undefined,
    outputCharsMax: check.outputmaxsize || undefined,
    deregisterAfterMs: deregisterAfterMs && Math.max(deregisterAfterMs, DEREGISTER_AFTER_MIN_MS),
    definition: {
      ...probe,
      consul: true,
      method: check.method || undefined,
      headers: Object.fromEntries(Object.entries(header ?? {}).map(([name, values]) => [name, values.join(', ')])),
      body: check.body || undefined,
      disable_redirects: check.disableredirects || undefined,
      tls_skip_verify: check.tlsskipverify || undefined,
      tls_server_name: check.tlsservername || undefined,
      interval: intervalMs < CHECK_INTERVAL_MIN_MS ? CONSUL_INTERVAL_MIN_MS : intervalMs,
      timeout: parseCheckDuration(check, 'timeout', TIMER_DAYS_MAX),
      rise: thresholds.successbeforepassing || 1,
      fall: thresholds.failuresbeforecritical || 1,
      grace: 0,
      initial: status === 'passing' || status === 'warning' ? 'up' : 'starting',
    },
  };
}

function parseProbe(
  check: ConsulCheck,
  { address, port }: { address: string; port: number },
): CheckDefinition & Pick<RegisteredCheck, 'place'> {
  const { http, tcp, grpc } = check;
  const [ttl, command] = [parseCheckDuration(check, 'ttl'), parseCheckCommand(check)];
  if ([http, tcp, grpc, ttl, command].filter(Boolean).length !== 1) {
    throw invalidCheckError(check, 'expected exactly one of "http", "tcp", "grpc", "args" and "ttl"');
  }
  if (tcp) return { tcp: true, tls: check.tcpusetls || undefined, place: parseCheckTarget(check, 'tcp', tcp) };
  if (grpc) {
    const [target = '', ...name] = grpc.split('/');
    return {
      grpc: name.join('/') || true,
      tls: check.grpcusetls || undefined,
      place: parseCheckTarget(check, 'grpc', target),
    };
  }
  if (!http) return { ttl, command };
  if (http.startsWith('/') && port > 0) return { http };
  // gliderlabs/registrator omits the brackets around IPv6 addresses, and Go treats an empty host as localhost.
  const bracketed = isIPv6(address) ? http.replace(`//${address}:${port}`, `//[${address}]:${port}`) : http;
  const url = bracketed.replace(/^(https?:\/\/):/i, '$1localhost:');
  if (!/^https?:\/\//i.test(url) || !URL.canParse(url)) throw invalidCheckError(check, 'http: expected an http(s) URL');
  return { http: new URL(url).href };
}

function parseCheckCommand({ args, scriptargs, script }: ConsulCheck): CheckDefinition['command'] {
  const [file, ...rest] = args?.length ? args : (scriptargs ?? []);
  // gliderlabs/registrator sends a whole command line as one argument.
  const line = script || (rest.length === 0 && file?.includes(' ') ? file : undefined);
  if (line !== undefined) return ['/bin/sh', '-c', line];
  return file === undefined ? undefined : [file, ...rest];
}

function parseCheckTarget(check: ConsulCheck, field: string, target: string): RegisteredCheck['place'] {
  const [, host, digits] = /^\[?([^/]*?)\]?:(\d+)$/.exec(target) ?? [];
  if (host === undefined || Number(digits) > 65_535) throw invalidCheckError(check, `${field}: expected "host:port"`);
  return { ip: host || 'localhost', port: Number(digits) };
}

/** Returns undefined for zero, which means that the field is not set. */
function parseCheckDuration(
  check: ConsulCheck,
  field: 'ttl' | 'interval' | 'timeout' | 'deregistercriticalserviceafter',
  daysMax = Number.POSITIVE_INFINITY,
): number | undefined {
  const text = check[field] || '0';
  const ms = parseDuration(text, 'ms');
  if (ms === undefined) {
    throw invalidCheckError(
      check,
      `${field}: invalid duration ${JSON.stringify(text)}; expected a value such as "10s"`,
    );
  }
  if (ms > daysMax * 86_400_000) throw invalidCheckError(check, `${field}: the limit is ${daysMax} days`);
  return Math.ceil(ms) || undefined;
}

function invalidCheckError({ id }: ConsulCheck, reason: string): RequestError {
  return new RequestError(400, `Invalid check ${JSON.stringify(id)}: ${reason}`);
}
