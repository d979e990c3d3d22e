/**
 * Verifies Basic credentials, which v2 clients send with every request. Valid credentials are cached, because each
 * password comparison takes about 100 ms on the password thread.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { bytesEqual } from '../../../core/util/bytes.ts';
import type { CallContext } from '../../../lib/grpc/call/service.ts';
import type { RpcContext } from '../rpc/context.ts';

/** Maximum number of cached credentials, with LRU eviction. */
export const CACHED_CREDENTIALS_MAX = 1000;

const BASIC_AUTH_PATTERN = /^basic +([A-Za-z0-9+/=_-]+) *$/i;

export interface BasicCredentials {
  readonly user: string;
  readonly password: string;
}

/** Returns undefined if the header has no Basic credentials. */
export function parseBasicAuth(header: string | undefined): BasicCredentials | undefined {
  const match = header === undefined ? null : BASIC_AUTH_PATTERN.exec(header);
  if (match === null) return undefined;
  const text = Buffer.from(match[1]!, 'base64').toString('utf8');
  const at = text.indexOf(':');
  return at < 0 ? undefined : { user: text.slice(0, at), password: text.slice(at + 1) };
}

type Caller = Pick<CallContext, 'remote' | 'onCancel'>;

export class CredentialVerifier {
  readonly #context: Pick<RpcContext, 'machine' | 'node' | 'security'>;
  /**
   * Maps a digest of valid credentials, which does not reveal the password, to the password hash they were verified
   * against.
   */
  readonly #verifiedCredentials = new Map<string, Uint8Array>();
  readonly #secret = randomBytes(32);

  constructor(context: Pick<RpcContext, 'machine' | 'node' | 'security'>) {
    this.#context = context;
  }

  /** May call `done` synchronously. Fails with AuthFailed for invalid credentials, or with RequestTooManyRequests. */
  check(credentials: BasicCredentials, call: Caller, done: (error?: RosterError) => void): void {
    const digest = this.#digest(credentials);
    const cached = this.#verifiedCredentials.get(digest);
    const stored = this.#findStoredHash(credentials.user);
    if (cached !== undefined && stored !== undefined && bytesEqual(cached, stored)) {
      // Move the entry to the end, because eviction starts at the front.
      this.#verifiedCredentials.delete(digest);
      this.#verifiedCredentials.set(digest, cached);
      done();
      return;
    }
    // This member may be lagging and not have applied a password change yet.
    this.#context.node.linearizableRead((error) => {
      if (error === undefined) this.#compare(credentials, digest, call, done);
      else done(error);
    });
  }

  #compare(credentials: BasicCredentials, digest: string, call: Caller, done: (error?: RosterError) => void): void {
    const { security } = this.#context;
    const { user, password } = credentials;
    const { remote } = call;
    if (!security.gate.enter(remote, user)) {
      done(rosterError('RequestTooManyRequests'));
      return;
    }
    const hash = this.#findStoredHash(user);
    const onCompared = (matches: boolean | RosterError) => {
      security.gate.leave(remote, user, matches === false);
      if (matches instanceof RosterError) return done(matches);
      if (!matches || hash === undefined) {
        security.onLoginFailed(user, remote);
        return done(rosterError('AuthFailed'));
      }
      this.#addToCache(digest, hash);
      done();
    };
    security.passwords.compare(password, hash, onCompared, call, user);
  }

  #addToCache(digest: string, hash: Uint8Array): void {
    this.#verifiedCredentials.delete(digest);
    if (this.#verifiedCredentials.size >= CACHED_CREDENTIALS_MAX) {
      for (const oldest of this.#verifiedCredentials.keys()) {
        this.#verifiedCredentials.delete(oldest);
        break;
      }
    }
    this.#verifiedCredentials.set(digest, hash);
  }

  /** Users without a password cannot log in. */
  #findStoredHash(user: string): Uint8Array | undefined {
    const stored = this.#context.machine.auth.user(user)?.password;
    return stored === undefined || stored.length === 0 ? undefined : stored;
  }

  #digest({ user, password }: BasicCredentials): string {
    return createHmac('sha256', this.#secret).update(`${user.length}:${user}:${password}`).digest('base64');
  }
}
