/** Runs plain HTTP requests as the caller, who is identified by a token, password or client certificate. */
import type { Context } from 'hono';
import { type ErrorCode, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import { BasicAuthTokenCache } from './basic-logins.ts';
import { type CallerCredentials, KvCall, readCredentials } from './kv-call.ts';

/** Errors that can indicate that a cached token has expired. */
const STALE_TOKEN_ERRORS: ReadonlySet<ErrorCode | 'Other'> = new Set([
  'InvalidAuthToken',
  'AuthOldRevision',
  'UserEmpty',
]);

export class CallAuthenticator {
  readonly #rpcs: LocalRpcClient;
  readonly #authEnabled: () => boolean;
  readonly #logins = new BasicAuthTokenCache();

  constructor(localRpcs: LocalRpcClient, authEnabled: () => boolean) {
    this.#rpcs = localRpcs;
    this.#authEnabled = authEnabled;
  }

  /**
   * Calls `run` with the caller's credentials. If the token obtained for a password has expired, retries once with a
   * new one.
   */
  async run<Result>(
    c: Context,
    run: (call: KvCall) => Promise<Result>,
    credentials: CallerCredentials = readCredentials(c),
  ): Promise<Result> {
    try {
      return await run(new KvCall(c, await this.#resolveToken(c, credentials, false)));
    } catch (error) {
      const stale = error instanceof RosterError && STALE_TOKEN_ERRORS.has(error.code);
      if (!stale || credentials.kind !== 'password') throw error;
      this.#logins.forget(credentials.name, credentials.password);
      return run(new KvCall(c, await this.#resolveToken(c, credentials, true)));
    }
  }

  /** With `force`, logs in even if auth appears to be disabled, because this member may be lagging. */
  async #resolveToken(c: Context, credentials: CallerCredentials, force: boolean): Promise<string | undefined> {
    if (credentials.kind === 'none') return undefined;
    if (credentials.kind === 'token') return credentials.token;
    const { name, password } = credentials;
    if (!force && !this.#authEnabled()) return undefined;
    return this.#logins.token(name, password, () => this.#login(new KvCall(c, undefined), name, password));
  }

  async #login(call: KvCall, name: string, password: string): Promise<string> {
    return (await this.#rpcs.call(rpcs.authenticate, call, { name, password })).token;
  }
}
