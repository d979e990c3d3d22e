/**
 * Tracks authentication state on both servers: the tokens that each has issued, and an administrator token that is kept
 * valid across user and role changes. Only sends Authenticate requests.
 */
import type * as m from '../../../core/wire/messages.ts';
import { methodOf } from './auth-methods.ts';
import type { Caller, UnaryOperation } from './operations.ts';
import type { Answer, Side } from './side.ts';

/** The administrator's password equals the username. */
const ADMINISTRATOR = 'root';

/** Operations that may invalidate all of the administrator's tokens. */
const ENDS_TOKENS: ReadonlySet<string> = new Set<UnaryOperation['op']>(['authEnable', 'userChangePassword']);

export class AuthSession {
  /** Whether auth is enabled. */
  on = false;
  /** Whether users or roles may exist. */
  touched = false;
  readonly #sides: readonly Side[];
  readonly #administrator = new Map<Side, string>();
  /** Tokens by server and user, oldest first. */
  readonly #tokens = new Map<Side, Map<string, string[]>>();

  constructor(sides: readonly Side[]) {
    this.#sides = sides;
  }

  /** Returns the token that `caller` sends, or `undefined` if there is none. */
  token(side: Side, caller: Caller | undefined): string | undefined {
    if (caller === undefined) return this.on ? this.#administrator.get(side) : undefined;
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
  async accepted(op: UnaryOperation['op'], request: object, answers: readonly object[]): Promise<boolean> {
    this.touched ||= op.startsWith('user') || op.startsWith('role');
    if (op === 'authenticate') {
      const { name } = request as m.AuthenticateRequest;
      for (const [index, side] of this.#sides.entries()) {
        this.#keep(side, name, (answers[index] as m.AuthenticateResponse).token);
      }
    }
    if (op === 'authDisable') {
      const was = this.on;
      this.on = false;
      return was;
    }
    if (op === 'authEnable') this.on = true;
    const whose = op === 'userChangePassword' ? (request as m.AuthUserChangePasswordRequest).name : ADMINISTRATOR;
    if (!this.on || !ENDS_TOKENS.has(op) || whose !== ADMINISTRATOR) return false;
    for (const side of this.#sides) this.#administrator.set(side, await this.#login(side));
    return true;
  }

  /** Clears all user tokens. */
  forget(): void {
    this.#tokens.clear();
    this.touched = false;
  }

  #keep(side: Side, user: string, token: string): void {
    const ofSide = this.#tokens.get(side) ?? new Map<string, string[]>();
    this.#tokens.set(side, ofSide);
    ofSide.set(user, [...(ofSide.get(user) ?? []), token]);
  }

  async #login(side: Side): Promise<string> {
    const request = { name: ADMINISTRATOR, password: ADMINISTRATOR };
    const answer = (await side.call('grpc', methodOf('authenticate'), request)) as Answer<m.AuthenticateResponse>;
    if ('message' in answer) return answer.message.token;
    throw new Error(`${side.name} refuses the login of the administrator: ${answer.refusal.text}`);
  }
}
