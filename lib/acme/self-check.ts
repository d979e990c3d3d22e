/** Fetches a test challenge as a CA would, because failed validations count against the CA's rate limits. */
import { randomBytes } from 'node:crypto';
import { type IncomingMessage, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { isIP } from 'node:net';
import { readStreamWithLimit } from '../async/limited-stream.ts';
import { withChildSignal, withTimeout } from '../async/wait.ts';
import { isForbiddenAddress } from '../net/forbidden-address.ts';
import { type HostResolutionOptions, resolveHost } from './resolve-host.ts';

const CHECK_TIMEOUT_MS = 5_000;
export const ANSWER_BYTES_MAX = 1_024;
const ADDRESSES_PER_FAMILY_MAX = 2;
/** Applies while there is another address to try. */
const CONNECT_TIMEOUT_MS = 1_000;
/** Let's Encrypt does not follow a 303. */
const REDIRECT_STATUSES = new Set([301, 302, 307, 308]);
const TIMED_OUT = 'timed out';

export interface CheckOptions {
  readonly signal: AbortSignal;
  /** Connects to this IP address instead of resolving the host, and follows no redirect. */
  readonly address?: string | undefined;
  /** Defaults to 80. */
  readonly port?: number | undefined;
}

/** Lets tests stay on loopback. */
export interface CheckOverrides extends HostResolutionOptions {
  readonly isForbidden?: (address: string) => boolean;
  readonly httpsPort?: number;
  readonly timeoutMs?: number;
}

interface Challenge {
  readonly host: string;
  readonly path: string;
  readonly answer: string;
  readonly signal: AbortSignal;
}

interface Target {
  readonly address: string;
  readonly port: number;
  readonly isTls?: boolean;
  /** The port for a redirect to HTTPS. Without it, no redirect is followed. */
  readonly httpsPort?: number;
  readonly hasFallback?: boolean;
}

interface Outcome {
  readonly reason: string | undefined;
  readonly isConnected: boolean;
}

/** Resolves with the reason if the check fails. It is the same for the same failure, and quotes no response. */
export async function checkChallenge(
  host: string,
  thumbprint: string,
  { signal: outer, address, port = 80 }: CheckOptions,
  overrides: CheckOverrides = {},
): Promise<string | undefined> {
  const token = randomBytes(32).toString('base64url');
  const result = await withChildSignal(outer, (signal) => {
    const challenge = { host, path: `/.well-known/acme-challenge/${token}`, answer: `${token}.${thumbprint}`, signal };
    const check =
      address === undefined ? checkName(challenge, port, overrides) : checkAddress(challenge, { address, port });
    return withTimeout<Pick<Outcome, 'reason'>>(check, overrides.timeoutMs ?? CHECK_TIMEOUT_MS, signal);
  }).catch(() => ({ reason: 'the name does not resolve' }));
  if (outer.aborted) return 'canceled';
  return result === undefined ? TIMED_OUT : result.reason;
}

/** Like Let's Encrypt, prefers IPv6, and tries another address only if it cannot connect. */
async function checkName(
  challenge: Challenge,
  port: number,
  overrides: CheckOverrides,
): Promise<Pick<Outcome, 'reason'>> {
  const { isForbidden = isForbiddenAddress, httpsPort = 443 } = overrides;
  // Sorted, because name servers rotate their answers, which would change the reason.
  const resolved = (await resolveHost(challenge.host, challenge.signal, overrides))?.sort();
  if (resolved === undefined) return { reason: 'the DNS query timed out' };
  if (resolved.length === 0) return { reason: 'the name does not resolve' };
  const allowed = resolved.filter((address) => !isForbidden(address));
  const addresses = [6, 4].flatMap((family) =>
    allowed.filter((address) => isIP(address) === family).slice(0, ADDRESSES_PER_FAMILY_MAX),
  );
  for (const [i, address] of addresses.entries()) {
    const hasFallback = i < addresses.length - 1;
    const outcome = await checkAddress(challenge, { address, port, httpsPort, hasFallback });
    if (outcome.isConnected || !hasFallback) return outcome;
  }
  return { reason: `the name resolves to ${resolved[0]}, a link-local or metadata address` };
}

async function checkAddress(challenge: Challenge, target: Target): Promise<Outcome> {
  const { address, httpsPort } = target;
  const peer = target.isTls ? `${address} after a redirect to HTTPS` : address;
  let isConnected = false;
  try {
    const response = await send(challenge, target, () => {
      isConnected = true;
    });
    if (response.statusCode === 200) {
      const answer = await readStreamWithLimit(response, ANSWER_BYTES_MAX);
      const isCorrect = answer?.toString().trimEnd() === challenge.answer;
      return { reason: isCorrect ? undefined : `wrong answer from ${peer}`, isConnected };
    }
    response.destroy();
    if (httpsPort === undefined || !isHttpsRedirect(response, challenge)) {
      return { reason: `status ${response.statusCode} from ${peer}`, isConnected };
    }
    return { ...(await checkAddress(challenge, { address, port: httpsPort, isTls: true })), isConnected };
  } catch (error) {
    return { reason: describeFailure(error as NodeJS.ErrnoException, peer), isConnected };
  }
}

function send(
  { host, path, signal }: Challenge,
  { address, port, isTls, hasFallback }: Target,
  onConnect: () => void,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const options = { host: address, port, path, signal, agent: false, headers: { host, 'user-agent': 'roster' } };
    // A CA does not verify the certificate either: the host may not have one yet.
    const request = isTls
      ? requestHttps({ ...options, servername: host, rejectUnauthorized: false }, resolve)
      : requestHttp(options, resolve);
    const timer = hasFallback ? setTimeout(() => request.destroy(), CONNECT_TIMEOUT_MS) : undefined;
    request.on('socket', (socket) => {
      socket.once('connect', () => {
        clearTimeout(timer);
        onConnect();
      });
    });
    request.on('close', () => clearTimeout(timer));
    request.on('error', reject).end();
  });
}

function isHttpsRedirect({ statusCode, headers: { location = '' } }: IncomingMessage, challenge: Challenge): boolean {
  if (!REDIRECT_STATUSES.has(statusCode!) || !URL.canParse(location)) return false;
  return new URL(location).href === `https://${challenge.host.toLowerCase()}${challenge.path}`;
}

function describeFailure({ code = '' }: NodeJS.ErrnoException, peer: string): string {
  if (code === 'ECONNREFUSED') return `connection refused by ${peer}`;
  if (code === 'ECONNRESET' || code === 'EPIPE') return `connection closed by ${peer}`;
  if (code === 'ENETUNREACH' || code === 'EHOSTUNREACH') return `no route to ${peer}`;
  if (code === 'ETIMEDOUT') return TIMED_OUT;
  if (code.startsWith('HPE_')) return `invalid HTTP response from ${peer}`;
  return `${code || 'an error'} in the request to ${peer}`;
}
