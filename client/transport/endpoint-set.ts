/**
 * Tracks a client's endpoints and which one is active. A connected endpoint stays active until a caller reports a
 * failure. Learned members, if any, are tried after the configured endpoints.
 */

import { randomInt } from 'node:crypto';
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import { sleep } from '../../lib/async/wait.ts';
import { type ConnectionOptions, canceledError, Endpoint } from './endpoint.ts';
import type { DialRace } from './grpc/channel.ts';
import type { KnownMembers } from './known-members.ts';
import { LearnedEndpoints } from './learned-endpoints.ts';
import { Authenticator, type Credentials } from './login.ts';
import { MemberPoller } from './member-poller.ts';
import type { TlsOptions } from './tls.ts';

/** Timeout for a login outside of a call. Servers with a high --bcrypt-cost take seconds per login, and queue them. */
const LOGIN_MS_MAX = 60_000;
/** Minimum delay between rounds and before failing, so that a caller that retries immediately does not spin. */
const RETRY_DELAY_MS_MIN = 50;
/** Maximum number of endpoints, well above the size of any cluster. */
export const ENDPOINTS_MAX = 64;
/** How long silent configured endpoints can delay the learned ones, which may be all that is left of the cluster. */
const HEAD_START_MS_MAX = 1_000;

/** Lets a client fall back to members that are not among its endpoints. */
export interface MemberFallback {
  readonly members: KnownMembers;
  /** Whether this client keeps `members` up to date. One client per long-running program does. */
  readonly polls: boolean;
}

/**
 * Clients prefer their first endpoint, so without shuffling, a fleet that shares one list would send all of its load to
 * one member.
 */
export function shuffleEndpoints(endpoints: readonly string[]): string[] {
  const rest = [...endpoints];
  return endpoints.flatMap(() => rest.splice(randomInt(rest.length), 1));
}

class ConnectionRace {
  winner: Endpoint | undefined;
  readonly #finished = new AbortController();

  enter(endpoint: Endpoint): DialRace {
    const win = (): void => {
      this.winner ??= endpoint;
      this.#finished.abort();
    };
    return { signal: this.#finished.signal, win };
  }
}

export class EndpointSet {
  readonly #endpoints: readonly Endpoint[];
  /** Unlisted endpoints that individual calls have requested by name. */
  readonly #extraEndpoints = new Map<string, Endpoint>();
  readonly #createEndpoint: (name: string) => Endpoint;
  /** The credentials, shared by all endpoints. */
  readonly login: Authenticator;
  readonly #learned: LearnedEndpoints | undefined;
  readonly #poller: MemberPoller | undefined;
  #currentIndex = 0;
  /** A slow connection attempt keeps running while the next endpoint is tried. */
  #race = new ConnectionRace();
  #closed = false;

  constructor(
    names: readonly string[],
    tls: TlsOptions | undefined,
    connection: ConnectionOptions = {},
    identity: Credentials = {},
    fallback?: MemberFallback,
  ) {
    // JavaScript callers have no compiler to catch this.
    if (!Array.isArray(names)) {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, "endpoints must be an array, such as ['127.0.0.1:2379']");
    }
    if (names.length === 0 || names.length > ENDPOINTS_MAX) {
      throw otherError(
        GrpcStatus.INVALID_ARGUMENT,
        `a client requires between 1 and ${ENDPOINTS_MAX} endpoints, not ${names.length}`,
      );
    }
    this.login = new Authenticator(identity);
    this.#createEndpoint = (name) => new Endpoint(name, tls, connection, () => this.login.token);
    this.#endpoints = names.map(this.#createEndpoint);
    if (fallback === undefined) return;
    // The operator chose to skip verification only for the endpoints that they named.
    const verifyingTls = tls?.insecureSkipVerify ? { ...tls, insecureSkipVerify: false } : tls;
    // A restore changes the cluster ID. An enrolled host recognizes its cluster by the pinned CA and its own credential.
    const checksId = this.login.enroller === undefined;
    this.#learned = new LearnedEndpoints(
      fallback.members,
      (url, id) => new Endpoint(url, verifyingTls, connection, () => this.login.token, checksId ? id : undefined),
    );
    if (fallback.polls) this.#poller = new MemberPoller(fallback.members, this.login);
  }

  /** Whether a connection attempt is still pending, possibly waiting for its handshake. */
  get mayBeQueued(): boolean {
    return [...this.#endpoints, ...this.#listLearned()].some(({ mayBeQueued }) => mayBeQueued);
  }

  /** Updates and saves the known members now. Never rejects. */
  async refreshMembers(): Promise<void> {
    await this.#poller?.refresh();
  }

  /** Returns the endpoint with this name, creating it if it is not in the list. */
  getOrCreate(name: string): Endpoint {
    const known = this.#endpoints.find((endpoint) => endpoint.name === name) ?? this.#extraEndpoints.get(name);
    if (known !== undefined) return known;
    if (this.#extraEndpoints.size >= ENDPOINTS_MAX) {
      throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, `a client is limited to ${ENDPOINTS_MAX} additional endpoints`);
    }
    const endpoint = this.#createEndpoint(name);
    this.#extraEndpoints.set(name, endpoint);
    return endpoint;
  }

  /**
   * Returns a connected, authenticated endpoint. Tries every endpoint until `dialDeadline` (epoch ms), then rejects with
   * UNAVAILABLE and the reason for each failure. Login may take until `callDeadline`, the deadline for the whole call.
   * If this rejects, nothing other than the login has been sent.
   */
  async connect(
    dialDeadline: number,
    signal?: AbortSignal,
    only?: Endpoint,
    callDeadline = Date.now() + LOGIN_MS_MAX,
  ): Promise<Endpoint> {
    const startedMs = Date.now();
    const { enroller } = this.login;
    if (enroller !== undefined) await enroller.ensureTrust(callDeadline, signal);
    // A new host first fetches the CA, which does not count as time spent dialing.
    const deadline = enroller ? Math.min(dialDeadline + Date.now() - startedMs, callDeadline) : dialDeadline;
    const configured = only === undefined ? this.#endpoints : [only];
    const learned = only === undefined ? this.#listLearned() : [];
    const first = only === undefined ? this.#currentIndex : 0;
    if (this.#race.winner !== undefined) this.#race = new ConnectionRace();
    const race = only === undefined ? this.#race : undefined;
    for (let round = 0; ; round++) {
      const headStartMs = Math.min((deadline - Date.now()) / 2, HEAD_START_MS_MAX);
      const configuredDeadline = learned.length === 0 ? deadline : Date.now() + headStartMs;
      const endpoint =
        (only === undefined ? this.#learned?.active : undefined) ??
        (await this.#connectAny(configured, first, configuredDeadline, race, signal)) ??
        (await this.#connectAny(learned, 0, deadline, race, signal));
      if (endpoint !== undefined) {
        if (only === undefined) this.#markActive(endpoint);
        try {
          await this.login.ensureToken(endpoint, callDeadline, signal);
        } catch (error) {
          // Every enrollment failure looks like an outage. Only its cause tells whether another member would help.
          this.report(endpoint, enroller === undefined ? error : (error as Error).cause);
          throw error;
        }
        if (only === undefined) this.#poller?.follow(endpoint);
        return endpoint;
      }
      const delayMs = computeRetryDelay([...configured, ...learned], deadline - Date.now(), round === 0);
      if (delayMs === undefined) break;
      await sleep(delayMs, signal);
    }
    const reasons = await Promise.all([
      ...configured.map(async (candidate) => `${candidate.name}: ${await candidate.reason(callDeadline)}`),
      ...learned.map(async (candidate) => `${candidate.name} (learned): ${await candidate.reason(callDeadline)}`),
    ]);
    throw otherError(GrpcStatus.UNAVAILABLE, reasons.join('; '));
  }

  /** Tries each candidate once, starting at index `first`, with an equal share of the time until `deadline`. */
  async #connectAny(
    candidates: readonly Endpoint[],
    first: number,
    deadline: number,
    race: ConnectionRace | undefined,
    signal: AbortSignal | undefined,
  ): Promise<Endpoint | undefined> {
    for (let i = 0; i < candidates.length; i++) {
      const next = candidates[(first + i) % candidates.length]!;
      const share = (deadline - Date.now()) / (candidates.length - i);
      const isConnected = !race?.winner && (await next.connect(Date.now() + share, signal, race?.enter(next)));
      const endpoint = isConnected ? next : race?.winner;
      if (this.#closed) throw otherError(GrpcStatus.CANCELLED, 'the client is closed');
      if (signal?.aborted) throw canceledError(signal);
      if (endpoint !== undefined) return endpoint;
    }
    return undefined;
  }

  #listLearned(): readonly Endpoint[] {
    return this.#closed ? [] : (this.#learned?.list() ?? []);
  }

  #markActive(endpoint: Endpoint): void {
    const index = this.#endpoints.indexOf(endpoint);
    if (index >= 0) this.#currentIndex = index;
    this.#learned?.markActive(endpoint);
  }

  /** Marks `endpoint` as failed, so that the next call starts with a different endpoint. */
  markFailed(endpoint: Endpoint): void {
    this.#learned?.markFailed(endpoint);
    if (this.#endpoints[this.#currentIndex] === endpoint)
      this.#currentIndex = (this.#currentIndex + 1) % this.#endpoints.length;
  }

  /** Reports a failed call. If `endpoint` was unreachable, the next call starts with a different endpoint. */
  report(endpoint: Endpoint, error: unknown): void {
    if (error instanceof RosterError && error.kind === 'unreachable') this.markFailed(endpoint);
  }

  close(): void {
    this.#closed = true;
    this.#poller?.close();
    this.login.enroller?.close();
    this.#learned?.close();
    for (const endpoint of this.#endpoints) endpoint.close();
    for (const endpoint of this.#extraEndpoints.values()) endpoint.close();
  }
}

/**
 * Returns the delay before the next round, or undefined if there is no time for another. Channels back off with jitter,
 * so an earlier round would have nothing to try.
 */
function computeRetryDelay(candidates: readonly Endpoint[], remainingMs: number, isFirst: boolean): number | undefined {
  if (remainingMs <= RETRY_DELAY_MS_MIN) return undefined;
  if (candidates.some(({ backoffMs }) => backoffMs === 0)) return RETRY_DELAY_MS_MIN;
  // Timers can fire a millisecond early.
  const delays = candidates.map(({ backoffMs }) => Math.ceil(backoffMs) + 1).filter((ms) => ms < remainingMs);
  return isFirst || delays.length > 0 ? Math.max(RETRY_DELAY_MS_MIN, ...delays) : undefined;
}
