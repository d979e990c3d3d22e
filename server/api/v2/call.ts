/**
 * Adapts a v2 API request to an RPC call context: its path and its caller, identified by Basic credentials, a token or
 * a certificate.
 */
import type { Context } from 'hono';
import { isSecret } from '../../../client/credentials/token-secret.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { AUTHOR_HEADER, REASON_HEADER } from '../../../core/wire/history.ts';
import { readCommonName } from '../../../lib/grpc/http2/common-name.ts';
import type { HttpEnvironment } from '../http/access-control.ts';
import { HttpCall } from '../http/http-call.ts';
import type { RpcContext } from '../rpc/context.ts';
import { type CredentialVerifier, parseBasicAuth } from './credentials.ts';

export class V2Call extends HttpCall {
  /** The user identified by password or certificate. */
  commonName: string | undefined;
  #authorization: string | undefined;

  constructor(c: Context) {
    super(c);
    this.#authorization = c.req.header('authorization');
    const environment = c.env as HttpEnvironment | undefined;
    const socket = environment?.incoming?.socket;
    this.commonName = socket === undefined ? environment?.commonName : readCommonName(socket);
  }

  /** Basic credentials are not a token. */
  override metadata(name: string): string | undefined {
    if (name === AUTHOR_HEADER || name === REASON_HEADER) return super.metadata(name);
    if (name !== 'authorization') return undefined;
    return parseBasicAuth(this.#authorization) === undefined ? this.#authorization : undefined;
  }

  /**
   * Verifies Basic credentials if they are present and auth is enabled. Returns undefined if there is nothing to
   * verify.
   */
  identify({ machine, security }: RpcContext, check: CredentialVerifier): Promise<RosterError | undefined> | undefined {
    if (this.#authorization === undefined || !machine.auth.enabled) return undefined;
    const credentials = parseBasicAuth(this.#authorization);
    if (credentials === undefined) return undefined;
    const { user, password } = credentials;
    if (isSecret(password)) {
      // From here on it is a token, so that the call ends with the credential.
      this.#authorization = password;
      return new Promise((resolve) => {
        security.identify(password, (caller) => {
          if (caller instanceof RosterError) resolve(caller);
          else resolve(user === '' || user === caller.user ? undefined : rosterError('AuthFailed'));
        });
      });
    }
    return new Promise((resolve) => {
      check.check(credentials, this, (error) => {
        if (error === undefined) this.commonName = user;
        resolve(error);
      });
    });
  }
}

/** Returns the raw path and query, with one character per byte. */
export function parseRequestTarget(c: Context): { path: string; query: string } {
  const { url } = c.req.raw;
  const start = url.indexOf('/', url.indexOf('://') + 3);
  const target = start < 0 ? '/' : url.slice(start);
  const hash = target.indexOf('#');
  const whole = hash < 0 ? target : target.slice(0, hash);
  const at = whole.indexOf('?');
  return at < 0 ? { path: whole, query: '' } : { path: whole.slice(0, at), query: whole.slice(at + 1) };
}
