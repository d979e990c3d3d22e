/** Creates runnable checks from their definitions in files and container settings. */
import { formatEndpoint } from '../model/services/instance.ts';
import { CHECK_DEFAULTS, type Check, type Probe } from './check.ts';
import type { Heartbeats } from './heartbeats.ts';
import { commandPortProbe } from './port-probes.ts';
import { commandProbe, grpcProbe, httpProbe, tcpProbe } from './probes.ts';
import type { Resolver } from './resolver.ts';
import { type CommandRun, shellProbe } from './shell-probe.ts';
import { DEFAULT_STATUS_RANGES, type StatusRanges } from './statuses.ts';

/**
 * A check as configured. Exactly one of `http`, `tcp`, `grpc`, `command` and `ttl` is set, and it selects the probe.
 * Durations are in milliseconds.
 */
export interface CheckDefinition {
  /** Use Consul semantics: support warnings and follow redirects. */
  readonly consul?: boolean | undefined;
  /** A path on the registered address, or a full URL. */
  readonly http?: string | undefined;
  /** `true` for the registered address, or another `host:port`. */
  readonly tcp?: true | string | undefined;
  /** The gRPC health protocol: `true` for the whole server, or the name of a service. */
  readonly grpc?: true | string | undefined;
  /** A command to run on this host. */
  readonly command?: readonly [string, ...string[]] | undefined;
  /** Maximum time between heartbeats from the service. */
  readonly ttl?: number | undefined;
  /** Use TLS. An `http` path is then requested over HTTPS. */
  readonly tls?: boolean | undefined;
  readonly tls_skip_verify?: boolean | undefined;
  /** The server name for SNI and certificate verification. Defaults to the check's host. */
  readonly tls_server_name?: string | undefined;
  /** Status codes that an HTTP check accepts. */
  readonly accept_status?: StatusRanges | undefined;
  /** With `consul`: do not follow redirects. */
  readonly disable_redirects?: boolean | undefined;
  readonly method?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | undefined;
  readonly interval?: number | undefined;
  readonly timeout?: number | undefined;
  readonly rise?: number | undefined;
  readonly fall?: number | undefined;
  readonly grace?: number | undefined;
  readonly initial?: 'up' | 'starting' | undefined;
}

/** A wrapped command can also be checked by a shell command, which gets the wrapped command's environment. */
export type CommandCheckDefinition = CheckDefinition & { readonly shell?: string };

/** The status codes that Consul accepts, and its redirect limit (the default for Go's HTTP client). */
const CONSUL_STATUSES: StatusRanges = [[200, 299]];
const CONSUL_REDIRECTS_MAX = 10;

/** Dependencies that all probes share. */
export interface CheckContext {
  readonly resolve: Resolver;
  readonly heartbeats: Heartbeats;
}

/** The service to check, with its registered address. */
export interface CheckTarget {
  readonly name: string;
  readonly id: string;
  readonly ip: string;
  readonly port: number;
}

export function makeCheck(definition: CheckDefinition, target: CheckTarget, context: CheckContext): Check {
  const { consul = false, command, timeout } = definition;
  const consulTimeout = command === undefined ? 10_000 : 30_000;
  const times = { ...definition, timeout: timeout ?? (consul ? consulTimeout : undefined) };
  return buildCheck(createProbe(definition, target, context), times);
}

/** Returns the checks of a command that has begun to listen. Its port is checked even if no definition connects to it. */
export function makeCommandChecks(
  definitions: readonly CommandCheckDefinition[],
  target: CheckTarget,
  context: CheckContext,
  run: CommandRun,
): Check[] {
  const checks = definitions.map(({ shell, ...definition }) =>
    shell === undefined ? makeCheck(definition, target, context) : buildCheck(shellProbe(shell, run), definition),
  );
  if (target.port === 0 || definitions.some(({ http, grpc }) => http?.startsWith('/') || grpc)) return checks;
  return [...checks, buildCheck(commandPortProbe(target), { initial: 'up', grace: 0 })];
}

/** Builds a check from a probe and a definition's timing and threshold settings. */
export function buildCheck(
  probe: Probe,
  settings: Pick<CheckDefinition, 'interval' | 'timeout' | 'rise' | 'fall' | 'grace' | 'initial'>,
): Check {
  return {
    probe,
    intervalMs: settings.interval ?? CHECK_DEFAULTS.intervalMs,
    timeoutMs: settings.timeout ?? CHECK_DEFAULTS.timeoutMs,
    rise: settings.rise ?? CHECK_DEFAULTS.rise,
    fall: settings.fall ?? CHECK_DEFAULTS.fall,
    graceMs: settings.grace ?? CHECK_DEFAULTS.graceMs,
    initiallyUp: settings.initial === undefined ? CHECK_DEFAULTS.initiallyUp : settings.initial === 'up',
  };
}

function createProbe(definition: CheckDefinition, target: CheckTarget, context: CheckContext): Probe {
  const { http, tcp, grpc, command, ttl, method = 'GET', headers = {}, tls = false, consul = false } = definition;
  const tlsOptions = { skipVerify: definition.tls_skip_verify ?? false, serverName: definition.tls_server_name };
  if (http !== undefined) {
    const url = http.startsWith('/') ? `${tls ? 'https' : 'http'}://${formatEndpoint(target)}${http}` : http;
    const { accept_status: customStatuses, disable_redirects: disableRedirects = false } = definition;
    // Consul does not support custom status codes.
    const warns = consul && customStatuses === undefined;
    const accepts = customStatuses ?? (warns ? CONSUL_STATUSES : DEFAULT_STATUS_RANGES);
    const redirectsMax = warns && !disableRedirects ? CONSUL_REDIRECTS_MAX : 0;
    return httpProbe(
      {
        url,
        method,
        headers,
        body: definition.body,
        ...tlsOptions,
        acceptedStatuses: accepts,
        warnOn429: warns,
        redirectsMax,
      },
      context.resolve,
    );
  }
  if (command !== undefined) return commandProbe(command, consul);
  if (ttl !== undefined) {
    return context.heartbeats.probe(`${target.name}/${target.id}`, ttl, definition.initial === 'up');
  }
  if (grpc !== undefined) {
    const service = grpc === true ? '' : grpc;
    return grpcProbe({ host: target.ip, port: target.port, tls, ...tlsOptions, service }, context.resolve);
  }
  const [host, port] = typeof tcp === 'string' ? splitHostPort(tcp) : [target.ip, target.port];
  return tcpProbe({ host, port, tls, ...tlsOptions }, context.resolve);
}

/** Splits `host:port`; an IPv6 address is in brackets. */
function splitHostPort(text: string): [string, number] {
  const colon = text.lastIndexOf(':');
  return [text.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), Number(text.slice(colon + 1))];
}
