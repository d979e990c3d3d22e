/**
 * Tracks authentication state on both servers: the tokens that each has issued, and an administrator token that is kept
 * valid across user and role changes. Only sends Authenticate requests.
 */
import type * as m from '../../../core/wire/messages.ts';
import { lookupMethod } from './auth-methods.ts';
import type { Caller, UnaryOperation } from './operations.ts';
import type { RpcResult, ServerClient } from './server-client.ts';

/** The administrator's password equals the username. */
const ADMINISTRATOR = 'root';

/** Operations that may invalidate all of the administrator's tokens. */
const TOKEN_INVALIDATING_OPS: ReadonlySet<string> = new Set<UnaryOperation['op']>(['authEnable', 'userChangePassword']);

export class AuthSession {
  /** Whether auth is enabled. */
  isEnabled = false;
  /** Whether users or roles may exist. */
  isDirty = false;
  readonly #servers: readonly ServerClient[];
  readonly #adminTokens = new Map<ServerClient, string>();
  /** Tokens by server and user, oldest first. */
  readonly #tokens = new Map<ServerClient, Map<string, string[]>>();

  constructor(sides: readonly ServerClient[]) {
    this.#servers = sides;
  }

  /** Returns the token that `caller` sends, or `undefined` if there is none. */
  token(side: ServerClient, caller: Caller | undefined): string | undefined {
    if (caller === undefined) return this.isEnabled ? this.#adminTokens.get(side) : undefined;
    if (caller === 'nobody') return undefined;
    if ('raw' in caller) return caller.raw;
    return this.#tokens
      .get(side)
      ?.get(caller.user)
      ?.at(caller.token === 'last' ? -1 : -2);
  }

  /**
   * Records an operation that both servers accepted. Returns true if it may have closed watches, which must then be
   * reopened.
   */
  async recordAccepted(op: UnaryOperation['op'], request: object, responses: readonly object[]): Promise<boolean> {
    this.isDirty ||= op.startsWith('user') || op.startsWith('role');
    if (op === 'authenticate') {
      const { name } = request as m.AuthenticateRequest;
      for (const [index, side] of this.#servers.entries()) {
        this.#storeToken(side, name, (responses[index] as m.AuthenticateResponse).token);
      }
    }
    if (op === 'authDisable') {
      const wasEnabled = this.isEnabled;
      this.isEnabled = false;
      return wasEnabled;
    }
    if (op === 'authEnable') this.isEnabled = true;
    const affectedUser =
      op === 'userChangePassword' ? (request as m.AuthUserChangePasswordRequest).name : ADMINISTRATOR;
    if (!this.isEnabled || !TOKEN_INVALIDATING_OPS.has(op) || affectedUser !== ADMINISTRATOR) return false;
    for (const side of this.#servers) this.#adminTokens.set(side, await this.#login(side));
    return true;
  }

  /** Clears all user tokens. */
  reset(): void {
    this.#tokens.clear();
    this.isDirty = false;
  }

  #storeToken(side: ServerClient, user: string, token: string): void {
    const tokensByUser = this.#tokens.get(side) ?? new Map<string, string[]>();
    this.#tokens.set(side, tokensByUser);
    tokensByUser.set(user, [...(tokensByUser.get(user) ?? []), token]);
  }

  async #login(side: ServerClient): Promise<string> {
    const request = { name: ADMINISTRATOR, password: ADMINISTRATOR };
    const response = (await side.call(
      'grpc',
      lookupMethod('authenticate'),
      request,
    )) as RpcResult<m.AuthenticateResponse>;
    if ('message' in response) return response.message.token;
    throw new Error(`${side.name} refuses the login of the administrator: ${response.refusal.text}`);
  }
}
