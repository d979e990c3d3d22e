/** TCP, HTTP, gRPC and command probes. */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { connect, isIP, isIPv6, type LookupFunction } from 'node:net';
import { type ConnectionOptions, connect as tlsConnect } from 'node:tls';
import { Channel } from '../client/transport/grpc/channel.ts';
import { toErrorMessage } from '../lib/log/log.ts';
import { runCommand } from '../lib/process/command.ts';
import { buildServerNameOptions } from '../lib/tls/server-name.ts';
import { CheckWarning, type Probe } from './check.ts';
import type { Resolver } from './resolver.ts';
import { DEFAULT_STATUS_RANGES, formatStatuses, type StatusRanges } from './statuses.ts';

export interface ProbeTlsOptions {
  /** Accept any certificate. */
  readonly skipVerify: boolean;
  /** The name to verify in the certificate. Defaults to the host. */
  readonly serverName?: string | undefined;
}

export interface HttpTarget extends ProbeTlsOptions {
  readonly url: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  readonly acceptedStatuses: StatusRanges;
  /** Treat status 429 as a warning. */
  readonly warnOn429?: boolean;
  /** Maximum number of redirects to follow. Defaults to 0. */
  readonly redirectsMax?: number;
}

export interface PortTarget extends ProbeTlsOptions {
  readonly host: string;
  readonly port: number;
  readonly tls: boolean;
}

/** Maximum number of characters of a failed command's output to include in the reason. */
const OUTPUT_CHARS_MAX = 200;
const TOO_MANY_REQUESTS = 429;
const GRPC_HEALTH_PATH = '/grpc.health.v1.Health/Check';
/** `status: SERVING` in a HealthCheckResponse. */
const GRPC_SERVING_RESPONSE = Buffer.from([0x08, 0x01]);

/** Describes the TLS options that differ from the defaults. */
function describeTlsOptions({ skipVerify, serverName }: ProbeTlsOptions): string {
  return `${serverName === undefined ? '' : ` as ${serverName}`}${skipVerify ? ' (certificate not verified)' : ''}`;
}

function buildProbeTlsOptions(skipVerify: boolean, serverName: string | undefined): ConnectionOptions {
  return { rejectUnauthorized: !skipVerify, ...buildServerNameOptions(serverName) };
}

/** Makes Node.js try these addresses in turn (RFC 8305) instead of resolving the name again. */
function buildDialOptions(addresses: readonly string[]): { autoSelectFamily: true; lookup: LookupFunction } {
  const all = addresses.map((address) => ({ address, family: isIP(address) }));
  return { autoSelectFamily: true, lookup: (_host, _options, callback) => process.nextTick(callback, null, all) };
}

/** When all addresses fail, Node.js throws an AggregateError with an empty message. */
function flattenAggregateError(error: Error): Error {
  return error instanceof AggregateError
    ? new Error(error.errors.map(toErrorMessage).join('; '), { cause: error })
    : error;
}

/** Passes if a connection can be established. With `tls`, the handshake must also succeed. */
export function tcpProbe(target: PortTarget, resolve: Resolver): Probe {
  const { host, port, tls, skipVerify, serverName = isIP(host) === 0 ? host : undefined } = target;
  return {
    text: `${tls ? 'tls' : 'tcp'} ${host}:${port}${describeTlsOptions(target)}`,
    async run(timeoutMs) {
      const dial = buildDialOptions(await resolve(host));
      await new Promise<void>((done, fail) => {
        const socket = tls
          ? tlsConnect({ host, port, ...dial, ...buildProbeTlsOptions(skipVerify, serverName) })
          : connect({ host, port, ...dial });
        socket.setTimeout(timeoutMs, () => socket.destroy(new Error(`connection timed out after ${timeoutMs} ms`)));
        socket.once(tls ? 'secureConnect' : 'connect', () => {
          // Close with FIN and read the server's greeting, because many servers log a reset as an error.
          socket.end();
          socket.resume();
          done();
        });
        socket.on('error', (error) => fail(flattenAggregateError(error)));
      });
    },
  };
}

/**
 * Passes if the status code is accepted. Follows redirects if the target allows them. Each hop goes through the
 * resolver, so a redirect cannot reach a forbidden address.
 */
export function httpProbe(target: HttpTarget, resolve: Resolver): Probe {
  const { url, method, acceptedStatuses, warnOn429 = false, redirectsMax = 0 } = target;
  const statuses = acceptedStatuses === DEFAULT_STATUS_RANGES ? '' : ` for status ${formatStatuses(acceptedStatuses)}`;
  return {
    text: `${method} ${url}${describeTlsOptions(target)}${statuses}`,
    title: `${method} ${withoutSecrets(url)}`,
    details: warnOn429 ? [target.headers, redirectsMax, target.body] : target.headers,
    async run(timeoutMs) {
      const signal = AbortSignal.timeout(timeoutMs);
      let step: ProbeRequest = { url, method, headers: target.headers, body: target.body };
      for (let redirects = 0; ; redirects++) {
        const { status, location } = await send(step, target, resolve, signal).catch((error) => {
          throw signal.aborted ? new Error(`no response within ${timeoutMs} ms`) : error;
        });
        const next = redirectsMax === 0 ? undefined : buildRedirectRequest(step, status, location);
        if (next === undefined) {
          if (acceptedStatuses.some(([first, last]) => status >= first && status <= last)) return;
          throw warnOn429 && status === TOO_MANY_REQUESTS
            ? new CheckWarning(`status ${status}`)
            : new Error(`status ${status}`);
        }
        if (redirects === redirectsMax) throw new Error(`more than ${redirectsMax} redirects`);
        step = next;
      }
    },
  };
}

/** Strips the credentials and the query string, which may contain secrets. */
function withoutSecrets(text: string): string {
  if (!URL.canParse(text)) return 'an invalid URL';
  const { protocol, host, pathname } = new URL(text);
  return `${protocol}//${host}${pathname}`;
}

interface ProbeRequest {
  readonly url: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

/** Returns the follow-up request for a redirect, or undefined if the response is not a redirect. */
function buildRedirectRequest(
  step: ProbeRequest,
  status: number,
  location: string | undefined,
): ProbeRequest | undefined {
  if (![301, 302, 303, 307, 308].includes(status) || location === undefined) return undefined;
  if (!URL.canParse(location, step.url)) throw new Error(`HTTP ${status} redirect to an invalid URL`);
  const url = new URL(location, step.url);
  if (url.protocol !== 'http:' && url.protocol !== 'https:')
    throw new Error(`HTTP ${status} redirect to the unsupported scheme ${url.protocol}`);
  const method = status >= 307 || step.method === 'HEAD' ? step.method : 'GET';
  // Headers may contain secrets, so do not forward them to another host.
  const headers = url.host === new URL(step.url).host ? step.headers : {};
  return { url: url.href, method, headers, body: status >= 307 ? step.body : undefined };
}

/** Sends one request and resolves to the response's status code and Location header. */
async function send(
  { url, method, headers, body }: ProbeRequest,
  { skipVerify, serverName }: ProbeTlsOptions,
  resolve: Resolver,
  signal: AbortSignal,
): Promise<{ status: number; location: string | undefined }> {
  const host = new URL(url).hostname.replace(/^\[(.*)\]$/, '$1');
  const dial = buildDialOptions(await resolve(host));
  const options = {
    method,
    headers: {
      'user-agent': 'roster-check',
      connection: 'close',
      ...(body && { 'content-length': Buffer.byteLength(body) }),
      ...headers,
    },
    signal,
    agent: false,
    ...dial,
  } as const;
  return new Promise((done, fail) => {
    const request = url.startsWith('https:')
      ? httpsRequest(url, { ...options, ...buildProbeTlsOptions(skipVerify, serverName) } as object)
      : httpRequest(url, options as object);
    request.on('error', (error) => fail(flattenAggregateError(error)));
    request.once('response', (response: IncomingMessage) => {
      response.destroy();
      done({ status: response.statusCode ?? 0, location: response.headers.location });
    });
    request.end(body);
  });
}

/** Passes if the gRPC health protocol reports SERVING, for the whole server or for one of its services. */
export function grpcProbe(target: PortTarget & { readonly service: string }, resolve: Resolver): Probe {
  const { host, port, tls, skipVerify, service, serverName = isIP(host) === 0 ? host : undefined } = target;
  const name = Buffer.from(service);
  const request = name.length === 0 ? name : Buffer.concat([Buffer.from([0x0a, name.length]), name]);
  const open = (address: string): Channel =>
    new Channel({
      address: { host: address, port },
      authority: serverName ?? `${isIPv6(address) ? `[${address}]` : address}:${port}`,
      tls: tls ? () => buildProbeTlsOptions(skipVerify, serverName) : undefined,
      direct: true,
    });
  return {
    text: `grpc ${host}:${port}/${service}${tls ? ' tls' : ''}${describeTlsOptions(target)}`,
    async run(timeoutMs) {
      const addresses = await resolve(host);
      const deadline = Date.now() + timeoutMs;
      const reasons: string[] = [];
      const errors: unknown[] = [];
      for (const [index, address] of addresses.entries()) {
        const channel = open(address);
        const connectTimeoutMs = (deadline - Date.now()) / (addresses.length - index);
        try {
          if (await channel.connect(Date.now() + connectTimeoutMs)) {
            const response = await channel.unary({ path: GRPC_HEALTH_PATH, metadata: {}, deadline }, request);
            if (!response.equals(GRPC_SERVING_RESPONSE)) throw new Error('the gRPC health status is not SERVING');
            return;
          }
          reasons.push(channel.reason || `connection timed out after ${timeoutMs} ms`);
          errors.push(channel.connectError);
        } finally {
          channel.close();
        }
      }
      throw new AggregateError(errors, reasons.join('; '));
    },
  };
}

/**
 * Passes if the command exits with status 0. With `warns`, status 1 is only a warning. The command runs on this host,
 * so container settings cannot define command checks.
 */
export function commandProbe(command: readonly [string, ...string[]], warns = false): Probe {
  return {
    text: `command ${JSON.stringify(command)}`,
    title: `command ${command[0]}`,
    ...(warns && { details: 'status 1 warns' }),
    async run(timeoutMs, signal) {
      // Checks repeat, so background processes that hold the output open would otherwise pile up.
      const options = { killGraceMs: 0, waitForOutput: true };
      const { ok, exit, outcome, output } = await runCommand(command, timeoutMs, signal, options);
      if (ok) return;
      if (exit === undefined)
        throw new Error(signal?.aborted ? outcome : `the command timed out after ${timeoutMs} ms`);
      if (exit.kind === 'not started') throw exit.error;
      const status = exit.kind === 'exited' ? exit.status : exit.signal;
      const reason = [`status ${status}`, output.slice(0, OUTPUT_CHARS_MAX).trim()].filter(Boolean).join(': ');
      throw warns && status === 1 ? new CheckWarning(reason) : new Error(reason);
    },
  };
}
