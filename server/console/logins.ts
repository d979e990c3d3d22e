/**
 * Tracks console logins and the streams opened under them. A stream is closed when its login ends: on logout, on idle
 * timeout, or when the user is deleted or changes password. This applies only to the console, because etcd clients
 * reauthenticate automatically and keep their watches when a token expires.
 */
import { hasCode, RosterError, rosterError } from '../../core/errors.ts';
import type { CallContext, Method, Responder, StreamHandler } from '../../lib/grpc/call/service.ts';
import { parseBearer } from '../api/rpc/bearer.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { StreamInterceptor } from '../api/rpc/stream-interceptor.ts';

/** Interval at which the logins of open streams are checked for token expiry and for logouts on other members. */
const CHECK_INTERVAL_MS = 1000;
/**
 * Maximum time that a logout waits for a leaderless cluster. After a timeout, the token stays valid until it expires.
 */
const LOGOUT_TIMEOUT_MS = 1000;

/** Formats the Authorization header that passes a session's login token to the store. */
export const formatBearer = (token: string): string => `Bearer ${token}`;

const readBearerToken = (call: CallContext): string | undefined => parseBearer(call.metadata('authorization'));

const markPassive = (call: CallContext): CallContext => Object.assign(call, { isPassive: true });

export class Logins {
  readonly #context: RpcContext;
  readonly #streams = new Set<LoginStream>();
  #timer: NodeJS.Timeout | undefined;
  #stopListening: (() => void) | undefined;

  constructor(context: RpcContext) {
    this.#context = context;
  }

  /** Resolves to the token's user, if the token is still valid. Does not count as a use of the token. */
  resolveUser(token: string | undefined): Promise<string | undefined> {
    return new Promise((resolve) => this.#identify(token, resolve, true));
  }

  /** Revokes a login and closes its streams. */
  async end(token: string): Promise<void> {
    for (const stream of [...this.#streams]) if (stream.token === token) stream.onLogout();
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, LOGOUT_TIMEOUT_MS);
      this.#context.security.tokens.end(token, resolve);
    });
    clearTimeout(timer);
  }

  /** Records user activity on the page that made this call, so that the login does not expire. */
  renew(call: CallContext): void {
    this.#identify(readBearerToken(call), () => {}, false);
  }

  /**
   * Wraps the RPC methods so that each stream closes when its caller's login ends. The calls do not keep the login
   * alive, because an open page makes them without its user; only {@link renew} does.
   */
  wrapMethods(methods: readonly Method[]): Method[] {
    return methods.map(
      (method): Method =>
        method.kind === 'unary'
          ? { ...method, handle: (call, request, done) => method.handle(markPassive(call), request, done) }
          : {
              ...method,
              open: (call, responder) => {
                const stream = new LoginStream(responder, readBearerToken(call), this);
                return stream.begin(method.open(markPassive(call), stream));
              },
            },
    );
  }

  add(stream: LoginStream): void {
    this.#streams.add(stream);
    if (this.#timer !== undefined) return;
    this.#timer = setInterval(() => this.#check(), CHECK_INTERVAL_MS);
    this.#timer.unref();
    this.#stopListening = this.#context.security.onChange(() => this.#check());
  }

  delete(stream: LoginStream): void {
    this.#streams.delete(stream);
    if (this.#streams.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#stopListening?.();
  }

  #check(): void {
    if (!this.#context.machine.auth.enabled) return;
    for (const stream of [...this.#streams]) {
      this.#identify(stream.token, (user) => user === undefined && stream.onLogout(), true);
    }
  }

  #identify(token: string | undefined, done: (user: string | undefined) => void, passive: boolean): void {
    const { machine, security } = this.#context;
    if (token === undefined) {
      done(undefined);
      return;
    }
    security.identify(
      token,
      (identity) => {
        if (identity instanceof RosterError) return done(undefined);
        const { auth } = machine;
        const current = identity.revision === undefined || identity.revision >= auth.revision;
        done(current && auth.user(identity.user) !== undefined ? identity.user : undefined);
      },
      passive,
    );
  }
}

class LoginStream extends StreamInterceptor {
  /** Undefined if the stream was opened while authentication was disabled. */
  readonly token: string | undefined;
  readonly #logins: Logins;

  constructor(responder: Responder<object>, token: string | undefined, logins: Logins) {
    super(responder);
    this.token = token;
    this.#logins = logins;
  }

  override begin(handler: StreamHandler<object>): this {
    super.begin(handler);
    if (!this.closed) this.#logins.add(this);
    return this;
  }

  onLogout(): void {
    this.reject(loginEndedError());
  }

  protected override onFinished(): void {
    this.#logins.delete(this);
  }
}

function loginEndedError(): RosterError {
  return rosterError('InvalidAuthToken');
}

/** Whether a stream was closed because its login ended. */
export function isLoginEnded(error: RosterError | undefined): boolean {
  return hasCode(error, 'InvalidAuthToken', 'TokenRevoked', 'TokenExpired', 'TokenUnknown');
}
