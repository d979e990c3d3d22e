/** Keeps the known members up to date over the connection that a client already has. Never connects by itself. */
import { isPermanent } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import type { Endpoint } from './endpoint.ts';
import type { KnownMembers, MemberUrls } from './known-members.ts';
import type { Authenticator } from './login.ts';

const CALL_TIMEOUT_MS = 5_000;
/** A denied request is written to the audit log, so it is repeated this many times less often. */
const DENIED_INTERVAL_FACTOR = 40;

export class MemberPoller {
  readonly #members: KnownMembers;
  readonly #login: Authenticator;
  readonly #task = new ScheduledTask(() => this.#poll(), { unref: true });
  #endpoint: Endpoint | undefined;
  #connectionCount = 0;

  constructor(members: KnownMembers, login: Authenticator) {
    this.#members = members;
    this.#login = login;
  }

  /** Polls `endpoint` from now on. A new connection is polled at once, because it often follows a member's removal. */
  follow(endpoint: Endpoint): void {
    if (endpoint === this.#endpoint && endpoint.connectionCount === this.#connectionCount) return;
    this.#endpoint = endpoint;
    this.#connectionCount = endpoint.connectionCount;
    this.#task.runIn(0);
  }

  close(): void {
    void this.#task.close();
  }

  async #poll(): Promise<void> {
    const intervalMs = this.#members.refreshIntervalMs * ((await this.refresh()) ? 1 : DENIED_INTERVAL_FACTOR);
    this.#task.runIn(intervalMs * (2 / 3 + (Math.random() * 2) / 3));
  }

  /** Resolves with false if the request was denied. Never rejects. */
  async refresh(): Promise<boolean> {
    const endpoint = this.#endpoint;
    let isAllowed = true;
    try {
      // A member that is cut off has an outdated list, so only a change needs the quorum's confirmation.
      if (endpoint?.isConnected && (await this.#list(endpoint, false)) !== this.#members.current)
        this.#members.replace(await this.#list(endpoint, true));
    } catch (error) {
      isAllowed = !isPermanent(error);
      if (!this.#task.isClosed)
        this.#members.log.debug({ reason: toErrorMessage(error) }, 'cannot list the cluster members');
    }
    await this.#members.save();
    return isAllowed;
  }

  async #list(endpoint: Endpoint, linearizable: boolean): Promise<MemberUrls> {
    const deadline = Date.now() + CALL_TIMEOUT_MS;
    for (let mayRetry = true; ; mayRetry = false) {
      await this.#login.ensureToken(endpoint, deadline);
      const { token } = this.#login;
      try {
        const response = await endpoint.unary(rpcs.memberList, { linearizable }, deadline);
        return await this.#members.interpret(response, endpoint.address);
      } catch (error) {
        if (!mayRetry || !this.#login.invalidateRejectedToken(error, token)) throw error;
      }
    }
  }
}
