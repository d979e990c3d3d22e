/**
 * Authorizes requests to the agent. With authentication enabled on the store, the store decides what a token may do.
 * Otherwise it cannot verify tokens, and every request is anonymous.
 */
import type { Context } from 'hono';
import { isAuthEnabled } from '../../../../client/etcd/auth-status.ts';
import type { Client } from '../../../../client/etcd/client.ts';
import { untilAnswered } from '../../../../client/kv/until-answered.ts';
import type { Credentials } from '../../../../client/transport/login.ts';
import { isTransient, RosterError } from '../../../../core/errors.ts';
import { Refusal } from '../../../request-error.ts';
import { type Access, Caller } from './caller.ts';
import { credentialsOf, identityOf, tokenOf } from './token.ts';

/** Limit on callers whose connections to the store stay open. */
export const CALLERS_MAX = 100;
/** Limit on the granted requests that are remembered per caller. */
export const GRANTS_MAX = 5_000;
/** How long a request waits for the store when an earlier decision can stand in. */
const RECHECK_TIMEOUT_MS = 1_000;
const CONSUL_TOKEN = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

export interface CallersOptions {
  /** Connects to the store as somebody else. */
  readonly connect: (credentials: Credentials) => Client;
  /** Whether anonymous requests are denied. */
  readonly requireToken: boolean;
}

interface Known {
  readonly caller: Caller;
  /** When the store last granted a list of accesses, by its JSON. */
  readonly grants: Map<string, number>;
}

export class Callers {
  readonly #own: Client | undefined;
  readonly #options: CallersOptions;
  readonly #stop = new AbortController();
  /** By token. The one that was used last is at the end. */
  readonly #known = new Map<string, Known>();
  /** The store's last answer; undefined before the first one. */
  #hasAuth: boolean | undefined;
  #refreshing: Promise<void> | undefined;

  /** `own` is undefined for Redis. */
  constructor(own: Client | undefined, options: CallersOptions) {
    this.#own = own;
    this.#options = options;
  }

  /** Finds out whether authentication is enabled, so that the answer is known during a later outage. */
  start(): void {
    const { signal } = this.#stop;
    untilAnswered(signal, () => this.#readAuthStatus()).catch((error: unknown) => {
      if (!signal.aborted && !(error instanceof RosterError)) throw error;
    });
  }

  close(): void {
    this.#stop.abort();
    this.#forgetCallers();
  }

  /** Returns undefined for an anonymous request. @throws Refusal */
  async check(context: Context, accesses: readonly Access[]): Promise<Caller | undefined> {
    const token = tokenOf(context);
    if (token === undefined || !(await this.#readAuthStatus())) {
      this.#checkAnonymous(token);
      return undefined;
    }
    const { caller } = this.#find(token);
    await caller.check(accesses);
    return caller;
  }

  /**
   * Like {@link check}, for requests that the agent serves from memory and that must work during an outage. While the
   * store is unreachable or overloaded, its last decision stands, as with Consul's down policy `extend-cache`. A grant
   * younger than `maxAgeMs` is reused without asking.
   */
  async checkLocal(
    context: Context,
    needs: () => Promise<readonly Access[]> | readonly Access[],
    maxAgeMs = 0,
  ): Promise<void> {
    const token = tokenOf(context);
    if (token !== undefined) await this.#refreshAuthStatus();
    // A leftover Consul token names no user of the store, so it need not wait until the store can verify it.
    const isUnverified = token !== undefined && this.#hasAuth === undefined;
    if (isUnverified && (this.#options.requireToken || !CONSUL_TOKEN.test(token))) {
      throw new Refusal(500, 'No cluster leader: cannot verify the token until the agent has connected to the cluster');
    }
    if (token === undefined || !this.#hasAuth) return this.#checkAnonymous(token);
    const accesses = await needs();
    const { caller, grants } = this.#find(token);
    const name = JSON.stringify(accesses);
    const grantedMs = grants.get(name);
    if (grantedMs !== undefined && performance.now() - grantedMs < maxAgeMs) return;
    try {
      await caller.check(accesses, grantedMs === undefined ? {} : { timeoutMs: RECHECK_TIMEOUT_MS });
    } catch (error) {
      if (grantedMs !== undefined && isTransient(error)) return;
      if (error instanceof Refusal) grants.delete(name);
      throw error;
    }
    grants.delete(name);
    grants.set(name, performance.now());
    if (grants.size > GRANTS_MAX) grants.delete(grants.keys().next().value!);
  }

  #checkAnonymous(token: string | undefined): void {
    if (!this.#options.requireToken) return;
    const reason = token === undefined ? 'the request has no token' : 'authentication is disabled on the cluster';
    throw new Refusal(403, `Permission denied: the agent is running with --api-require-token, but ${reason}`);
  }

  async #readAuthStatus(timeoutMs?: number): Promise<boolean> {
    this.#hasAuth =
      this.#own !== undefined && (await isAuthEnabled(this.#own, timeoutMs === undefined ? {} : { timeoutMs }));
    // A client that logs in now gets no token, and would later be identified by the agent's certificate.
    if (!this.#hasAuth) this.#forgetCallers();
    return this.#hasAuth;
  }

  #forgetCallers(): void {
    for (const { caller } of this.#known.values()) caller.close();
    this.#known.clear();
  }

  /** Concurrent requests share one call. If it fails, the last answer stands. */
  #refreshAuthStatus(): Promise<void> {
    const refresh = async (): Promise<void> => {
      try {
        await this.#readAuthStatus(this.#hasAuth === undefined ? undefined : RECHECK_TIMEOUT_MS);
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
      } finally {
        this.#refreshing = undefined;
      }
    };
    this.#refreshing ??= refresh();
    return this.#refreshing;
  }

  #find(token: string): Known {
    const known = this.#known.get(token) ?? {
      caller: new Caller(identityOf(token), this.#options.connect(credentialsOf(token))),
      grants: new Map<string, number>(),
    };
    this.#known.delete(token);
    this.#known.set(token, known);
    const [oldest] = this.#known;
    if (this.#known.size > CALLERS_MAX && oldest !== undefined) {
      this.#known.delete(oldest[0]);
      oldest[1].caller.close();
    }
    return known;
  }
}
