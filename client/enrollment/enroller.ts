/**
 * Enrolls a host as part of its client's login, and checks in over the same connection. The secret never changes: a host
 * that the store has forgotten registers the same hash again, so every step is safe to repeat.
 */
import { type ErrorCode, hasCode, RosterError } from '../../core/errors.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { withTimeout } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { CredentialCalls } from '../etcd/credentials.ts';
import type { Endpoint } from '../transport/endpoint.ts';
import { shuffleEndpoints } from '../transport/endpoint-set.ts';
import type { Enroller } from '../transport/login.ts';
import {
  type Authorities,
  checkAuthorities,
  fetchPinnedAuthorities,
  formatAuthorities,
  formatCaDigest,
  parseAuthorities,
} from './ca-bundle.ts';
import type { HostIdentity } from './host-identity.ts';
import { SharedAttempt } from './shared-attempt.ts';

/** Even with jitter, well below the minute after which another host can take an idle host's name. */
const CHECK_IN_INTERVAL_MS = 30_000;
/** How long the first call waits for the first check-in, which a short run would otherwise never complete. */
const FIRST_CHECK_IN_MS_MAX = 1_000;
const CALL_TIMEOUT_MS = 10_000;

const REOPEN_REMEDY = 'run rosterctl token reopen with the same file, or replace the file';
const REJECTIONS: Partial<Record<ErrorCode, string>> = {
  TokenUnknown: `the cluster does not know the join token; ${REOPEN_REMEDY}`,
  TokenExpired: `the join token has expired; ${REOPEN_REMEDY}`,
  TokenRevoked: 'the join token has been revoked; replace the file',
  HostRevoked: 'the node has been revoked; run rosterctl node forget to let it enroll again',
  HostLimitReached: 'the join token has reached its host limit; raise it with rosterctl token reopen --max-hosts',
};

export interface EnrollerOptions {
  readonly endpoints: readonly string[];
  readonly log: Logger;
  readonly checkInIntervalMs?: number | undefined;
}

export class HostEnroller implements Enroller {
  readonly #host: HostIdentity;
  readonly #options: EnrollerOptions;
  readonly #closing = new AbortController();
  readonly #caFetch: SharedAttempt;
  readonly #enrollment: SharedAttempt;
  readonly #task = new ScheduledTask(() => this.#poll(), { unref: true });
  /** `new` has never been sent to the store. `known` is assumed until the store says otherwise. */
  #state: 'new' | 'unknown' | 'known';
  #endpoint: Endpoint | undefined;
  #firstCheckIn: Promise<void> | undefined;
  #hasJoinSecret = true;
  #lastWarning = '';

  constructor(host: HostIdentity, options: EnrollerOptions) {
    this.#host = host;
    this.#options = options;
    this.#caFetch = new SharedAttempt((cause) => `cannot join the cluster: ${cause.message}`, options.log);
    this.#enrollment = new SharedAttempt(
      (cause) => `cannot enroll as ${host.name}: ${this.#explain(cause)}`,
      options.log,
    );
    this.#state = host.credential.isNew ? 'new' : 'known';
  }

  async ensureTrust(deadline: number, signal?: AbortSignal): Promise<void> {
    if (!this.#host.lacksPinnedCa) return;
    const fetched = this.#caFetch.run(() => this.#fetchPinned(), deadline, signal);
    if (this.#host.authorities.size === 0) return fetched;
    fetched.catch(() => {
      // The saved CAs may be enough. If not, the connection fails with its own reason.
    });
  }

  async ensureEnrolled(endpoint: Endpoint, deadline: number, signal?: AbortSignal): Promise<void> {
    this.#endpoint = endpoint;
    if (this.#state !== 'known') await this.#enrollment.run(() => this.#enroll(endpoint), deadline, signal);
    this.#firstCheckIn ??= withTimeout(this.#poll(), FIRST_CHECK_IN_MS_MAX, this.#closing.signal);
    await this.#firstCheckIn;
  }

  handleRejection(error: unknown): boolean {
    if (hasCode(error, 'TokenRevoked')) {
      this.#warnOnce(
        { path: this.#host.credential.path },
        'the host credential has been revoked; to enroll again, delete this file and restart (after node revoke, first run rosterctl node forget)',
      );
    }
    if (!hasCode(error, 'TokenUnknown')) return false;
    this.#state = 'unknown';
    return true;
  }

  close(): void {
    this.#closing.abort();
    void this.#task.close();
  }

  async #fetchPinned(): Promise<void> {
    const endpoints = shuffleEndpoints(this.#options.endpoints);
    const pinned = await fetchPinnedAuthorities(endpoints, this.#host.settings.caFingerprints, this.#closing.signal);
    if (this.#host.lacksPinnedCa) await this.#host.trust(new Map([...this.#host.authorities, ...pinned]));
  }

  async #enroll(endpoint: Endpoint): Promise<void> {
    const calls = this.#bindCalls(endpoint);
    const mayBeKnown = this.#state === 'unknown';
    this.#state = 'unknown';
    if (!mayBeKnown || !(await isKnown(calls))) {
      const { name, credential } = this.#host;
      // Without a join token, the attempt fails, but puts the host on the list that `doctor` shows.
      const joinSecret = this.#host.readJoinSecret() ?? '';
      this.#hasJoinSecret = joinSecret !== '';
      const { user } = await calls.enrollHost({ joinSecret, name, secret: credential.secret });
      this.#options.log.info({ host: name, pool: user }, 'enrolled in the cluster');
    }
    this.#state = 'known';
    if (this.#firstCheckIn !== undefined) this.#task.runIn(0);
  }

  #explain({ code, message }: RosterError): string {
    if (code === 'TokenUnknown' && !this.#hasJoinSecret) {
      return `the cluster does not know the host credential; put a join token for ${this.#host.settings.user} in the join file`;
    }
    return (code === 'Other' ? undefined : REJECTIONS[code]) ?? message;
  }

  async #poll(): Promise<void> {
    const { log, checkInIntervalMs = CHECK_IN_INTERVAL_MS } = this.#options;
    const endpoint = this.#endpoint!;
    try {
      if (this.#state === 'known') await this.#checkIn(endpoint);
      else await this.#enrollment.run(() => this.#enroll(endpoint), Date.now() + CALL_TIMEOUT_MS, this.#closing.signal);
    } catch (error) {
      if (this.handleRejection(error)) this.#task.runIn(0);
      else if (!this.#task.isClosed) log.debug({ reason: toErrorMessage(error) }, 'cannot check in');
    }
    this.#task.runIn(checkInIntervalMs * (2 / 3 + (Math.random() * 2) / 3));
  }

  async #checkIn(endpoint: Endpoint): Promise<void> {
    const report = () => ({
      boot_id: this.#host.credential.copyId,
      ca_digest: formatCaDigest(this.#host.savedAuthorities),
    });
    const reported = report();
    const pem = await this.#bindCalls(endpoint).checkIn(reported);
    await this.#host.keepName();
    const { authorities } = this.#host;
    const isSame = pem === formatAuthorities(authorities);
    await this.#host.trust(isSame ? authorities : await this.#chooseAuthorities(endpoint, parseAuthorities(pem)));
    if (report().ca_digest !== reported.ca_digest) await this.#bindCalls(endpoint).checkIn(report());
  }

  /** A bundle that does not verify the member that sent it would lock out every host at its next connection. */
  async #chooseAuthorities(endpoint: Endpoint, offered: Authorities): Promise<Authorities> {
    const current = this.#host.authorities;
    if (formatAuthorities(offered) === formatAuthorities(current)) return current;
    try {
      await checkAuthorities([endpoint.name], offered, this.#closing.signal);
      this.#options.log.info({ certificates: offered.size }, "updated the cluster's CA bundle");
      return offered;
    } catch (error) {
      if (!(error instanceof RosterError) || error.kind === 'cancelled') throw error;
      this.#warnOnce({ reason: error.message }, "cannot verify the member's new CA bundle; keeping the previous one");
      return current;
    }
  }

  #bindCalls(endpoint: Endpoint): CredentialCalls {
    return new CredentialCalls({
      call: (method, request) => endpoint.unary(method, request, Date.now() + CALL_TIMEOUT_MS, this.#closing.signal),
    });
  }

  #warnOnce(fields: Record<string, string>, message: string): void {
    if (message !== this.#lastWarning) this.#options.log.warn(fields, message);
    this.#lastWarning = message;
  }
}

/** The rejection may be outdated, or a lost response may have hidden an enrollment. A revoked credential is known. */
async function isKnown(calls: CredentialCalls): Promise<boolean> {
  try {
    await calls.identify();
    return true;
  } catch (error) {
    if (hasCode(error, 'TokenUnknown', 'TokenRevoked')) return hasCode(error, 'TokenRevoked');
    throw error;
  }
}
