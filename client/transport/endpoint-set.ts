/** The endpoints of a client, and the one in use. A connected endpoint is used until a caller reports a failure. */

import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import { sleep } from '../../lib/host/wait.ts';
import { type ConnectionOptions, cancelled, Endpoint } from './endpoint.ts';
import type { DialRace } from './grpc/channel.ts';
import { type Credentials, Login } from './login.ts';
import type { TlsOptions } from './tls.ts';

/** Time limit for a login outside of a call. Servers with a high --bcrypt-cost need seconds, and queue logins. */
const LOGIN_MS_MAX = 60_000;
/** Between rounds, and before a failure, so that a caller that retries at once does not spin. */
const PAUSE_MS_MIN = 50;
/** Limit on the endpoints, more than the members of any cluster. */
export const ENDPOINTS_MAX = 64;

class Race {
  winner: Endpoint | undefined;
  readonly #over = new AbortController();

  enter(endpoint: Endpoint): DialRace {
    const win = (): void => {
      this.winner ??= endpoint;
      this.#over.abort();
    };
    return { signal: this.#over.signal, win };
  }
}

export class EndpointSet {
  readonly #endpoints: readonly Endpoint[];
  /** Endpoints outside the list that calls have named. */
  readonly #others = new Map<string, Endpoint>();
  readonly #make: (name: string) => Endpoint;
  /** The credentials, shared by all endpoints. */
  readonly login: Login;
  #current = 0;
  /** A slow attempt to connect continues while the next endpoint is tried. */
  #race = new Race();
  #closed = false;

  constructor(
    names: readonly string[],
    tls: TlsOptions | undefined,
    connection: ConnectionOptions = {},
    identity: Credentials = {},
  ) {
    // Callers in JavaScript have no compiler that would tell them.
    if (!Array.isArray(names)) {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, "endpoints must be an array, such as ['127.0.0.1:2379']");
    }
    if (names.length === 0 || names.length > ENDPOINTS_MAX) {
      throw otherError(
        GrpcStatus.INVALID_ARGUMENT,
        `a client requires between 1 and ${ENDPOINTS_MAX} endpoints, not ${names.length}`,
      );
    }
    this.login = new Login(identity);
    this.#make = (name) => new Endpoint(name, tls, connection, () => this.login.token);
    this.#endpoints = names.map(this.#make);
  }

  /** Whether an attempt to connect is still waiting, possibly for its handshake. */
  get mayBeQueued(): boolean {
    return this.#endpoints.some(({ mayBeQueued }) => mayBeQueued);
  }

  /** The endpoint with this name, in the list or not. */
  named(name: string): Endpoint {
    const known = this.#endpoints.find((endpoint) => endpoint.name === name) ?? this.#others.get(name);
    if (known !== undefined) return known;
    if (this.#others.size >= ENDPOINTS_MAX) {
      throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, `a client is limited to ${ENDPOINTS_MAX} additional endpoints`);
    }
    const endpoint = this.#make(name);
    this.#others.set(name, endpoint);
    return endpoint;
  }

  /**
   * Returns an endpoint that is connected and logged in to. Tries all of them until `deadline` (epoch, ms), then
   * rejects with UNAVAILABLE and the reason of each. A login may take until `callDeadline`, the limit of the whole
   * call. If this rejects, nothing but the login has been sent.
   */
  async connected(
    deadline: number,
    signal?: AbortSignal,
    only?: Endpoint,
    callDeadline = Date.now() + LOGIN_MS_MAX,
  ): Promise<Endpoint> {
    const candidates = only === undefined ? this.#endpoints : [only];
    const first = only === undefined ? this.#current : 0;
    if (this.#race.winner !== undefined) this.#race = new Race();
    const race = only === undefined ? this.#race : undefined;
    for (let round = 0; ; round++) {
      for (let i = 0; i < candidates.length; i++) {
        const next = candidates[(first + i) % candidates.length]!;
        const share = (deadline - Date.now()) / (candidates.length - i);
        const isConnected = !race?.winner && (await next.connect(Date.now() + share, signal, race?.enter(next)));
        const endpoint = isConnected ? next : race?.winner;
        if (this.#closed) throw otherError(GrpcStatus.CANCELLED, 'the client is closed');
        if (signal?.aborted) throw cancelled(signal);
        if (endpoint !== undefined) {
          if (only === undefined) this.#current = candidates.indexOf(endpoint);
          try {
            await this.login.on(endpoint, callDeadline, signal);
          } catch (error) {
            this.report(endpoint, error);
            throw error;
          }
          return endpoint;
        }
      }
      const pause = choosePause(candidates, deadline - Date.now(), round === 0);
      if (pause === undefined) break;
      await sleep(pause, signal);
    }
    const reasons = await Promise.all(candidates.map(async (one) => `${one.name}: ${await one.reason(callDeadline)}`));
    throw otherError(GrpcStatus.UNAVAILABLE, reasons.join('; '));
  }

  /** `endpoint` has failed: the next call starts with another one. */
  failed(endpoint: Endpoint): void {
    if (this.#endpoints[this.#current] === endpoint) this.#current = (this.#current + 1) % this.#endpoints.length;
  }

  /** A call on `endpoint` has failed with `error`. If it got no answer, the next call starts with another endpoint. */
  report(endpoint: Endpoint, error: unknown): void {
    if (error instanceof RosterError && error.kind === 'unreachable') this.failed(endpoint);
  }

  close(): void {
    this.#closed = true;
    for (const endpoint of this.#endpoints) endpoint.close();
    for (const endpoint of this.#others.values()) endpoint.close();
  }
}

/** The channels back off with jitter, so an earlier round would find nothing to do. Undefined if none is left. */
function choosePause(candidates: readonly Endpoint[], remainingMs: number, isFirst: boolean): number | undefined {
  if (remainingMs <= PAUSE_MS_MIN) return undefined;
  if (candidates.some(({ backoffMs }) => backoffMs === 0)) return PAUSE_MS_MIN;
  // Timers can fire a millisecond early.
  const pauses = candidates.map(({ backoffMs }) => Math.ceil(backoffMs) + 1).filter((ms) => ms < remainingMs);
  return isFirst || pauses.length > 0 ? Math.max(PAUSE_MS_MIN, ...pauses) : undefined;
}
