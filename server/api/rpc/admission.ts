/**
 * Identifies the caller of an RPC by its token or client certificate, and checks its permissions while auth is enabled.
 * This member's state may be stale, so a denial can be confirmed with a ReadIndex. Per-RPC requirements are listed in
 * core/rpc/table.ts.
 */

import { authorizeEntry } from '../../../core/auth/authorization.ts';
import { formatCredentialName } from '../../../core/auth/credentials.ts';
import type { Permit } from '../../../core/auth/permit.ts';
import { GrpcStatus, isTransient, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import type { ProposedRequest, ResultOf } from '../../../core/machine/machine.ts';
import type { Access } from '../../../core/rpc/access.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { bytesEqual } from '../../../core/util/bytes.ts';
import { AUTHOR_TOKEN_HEADER } from '../../../core/wire/history.ts';
import type { Admission, CallContext, CheckCallback } from '../../../lib/grpc/call/service.ts';
import { type CallerCredential, type KnownUser, toCallerError } from '../security/tokens.ts';
import { parseBearer } from './bearer.ts';
import type { RpcContext } from './context.ts';

/** Adds the store's own part to the gRPC library's permission checks. */
declare module '../../../lib/grpc/call/service.ts' {
  interface CallContext {
    /** Whether the call does not count as a use of the caller's token. */
    isPassive?: boolean;
  }

  interface Admission {
    /** The user on whose behalf the caller writes, and the name of its API token, once a proposal has verified them. */
    readonly author: { readonly user: string; readonly token: string | undefined } | undefined;
    /** The API token or host credential that identified the caller, and the name to log for it. */
    readonly credential: { readonly hash: ByteString; readonly name: string } | undefined;
    /** Proposes a request on behalf of the caller. Permissions are checked when the entry is applied. */
    propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void): void;
  }
}

/** Maximum number of times a request is re-proposed because the auth state changed after its caller was identified. */
export const AUTH_CHANGED_RETRIES_MAX = 8;

/** An authenticated user and the password hash in effect at authentication time. */
interface Session {
  readonly user: string;
  readonly password: Uint8Array;
  /** If set, the session depends on this credential instead of the password. */
  readonly credential: CallerCredential | undefined;
}

export class CallAdmission implements Admission {
  decided = false;
  user: string | undefined;
  author: Admission['author'];
  credential: Admission['credential'];
  /** Called whenever a credential identifies the caller. */
  onCredential: ((credential: CallerCredential) => void) | undefined;
  readonly #context: RpcContext;
  readonly #call: CallContext;
  readonly #access: Access;
  #session: Session | undefined;

  constructor(context: RpcContext, call: CallContext, access: Access) {
    this.#context = context;
    this.#call = call;
    this.#access = access;
  }

  /** Checks only that the caller is an existing user, once per call. */
  authenticate(done: CheckCallback): void {
    if (this.#session !== undefined) done(undefined);
    else this.#withPermit((permit) => done(permit instanceof RosterError ? permit : undefined));
  }

  check(request: object, done: CheckCallback): void {
    this.#withPermit((permit) =>
      done(this.#decide(permit, (known) => this.#access.checkRequest(known, request, this.#leases))),
    );
  }

  checkConfirmed(request: object, done: CheckCallback): void {
    this.check(request, (denial) => {
      if (denial === undefined) return done(undefined);
      this.#context.node.linearizableRead((error) => (error === undefined ? this.check(request, done) : done(error)));
    });
  }

  checkResponse(response: object, done: CheckCallback): void {
    const access = this.#access;
    if (access.answer === undefined) {
      done(undefined);
      return;
    }
    this.#withPermit((permit) => done(this.#decide(permit, (known) => access.answer!(known, response, this.#leases))));
  }

  recheck(request: object, done: CheckCallback): void {
    const { auth } = this.#context.machine;
    const session = this.#session;
    // Auth was disabled until now, so the caller has not been identified yet.
    if (!auth.enabled || session === undefined) {
      this.check(request, done);
      return;
    }
    done(this.#checkSession(session) ?? this.#access.checkRequest(auth.permit(session.user)!, request, this.#leases));
  }

  propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void): void {
    const token = this.#call.metadata(AUTHOR_TOKEN_HEADER);
    if (token === undefined) {
      this.#propose(request, done, AUTH_CHANGED_RETRIES_MAX, false);
      return;
    }
    const { machine, security } = this.#context;
    security.identify(token, (author) => {
      if (isTransient(author)) return done(author as RosterError);
      if (author instanceof RosterError || (author.revision ?? Infinity) < machine.auth.revision) {
        // InvalidAuthToken would make the caller replace its own token.
        return done(otherError(GrpcStatus.INVALID_ARGUMENT, `the ${AUTHOR_TOKEN_HEADER} header is not a valid token`));
      }
      this.author = { user: author.user, token: author.credential && this.#describe(author.credential).name };
      const signature = {
        name: author.user,
        verified: true,
        reason: request.signature?.reason ?? '',
        automated: false,
        ...(this.author.token !== undefined && { token: this.author.token }),
      };
      this.#propose(machine.keepsAuthors ? { ...request, signature } : request, done, AUTH_CHANGED_RETRIES_MAX, false);
    });
  }

  /** `confirmed` is true once a ReadIndex has shown that this member is up to date. */
  #propose<R extends ProposedRequest>(
    request: R,
    done: (result: ResultOf<R>) => void,
    retries: number,
    confirmed: boolean,
  ): void {
    this.#identify((caller) => {
      const { node, machine } = this.#context;
      const { auth } = machine;
      const stamped =
        caller instanceof RosterError || caller === undefined ? request : this.#withRequester(request, caller);
      const denial = !auth.enabled
        ? this.#checkCertificate()
        : caller instanceof RosterError
          ? caller
          : authorizeEntry(auth, stamped, machine.lessor);
      if (denial !== undefined) {
        if (confirmed) return done(denial);
        node.linearizableRead((error) =>
          error === undefined ? this.#propose(request, done, retries, true) : done(error),
        );
        return;
      }
      this.decided = true;
      node.propose(stamped, (result) => {
        // The entry had no effect. If the identity has no auth revision, check it again and retry the request.
        const isStaleRevision = result instanceof RosterError && result.code === 'AuthOldRevision';
        const shouldRetry =
          isStaleRevision && !(caller instanceof RosterError) && caller?.revision === undefined && retries > 0;
        if (shouldRetry) this.#propose(request, done, retries - 1, false);
        else done(result);
      });
    });
  }

  #withRequester<R extends ProposedRequest>(request: R, { user, revision, credential }: KnownUser): R {
    const auth_revision = revision ?? this.#context.machine.auth.revision;
    const requester = { user, auth_revision, internal: false };
    return {
      ...request,
      requester: credential === undefined ? requester : { ...requester, credential: credential.hash },
    };
  }

  // ---- identification

  get #leases() {
    return this.#context.machine.lessor;
  }

  /** `permit` is undefined while auth is disabled. */
  #decide(
    permit: Permit | RosterError | undefined,
    need: (permit: Permit) => RosterError | undefined,
  ): RosterError | undefined {
    const denial = permit === undefined ? undefined : permit instanceof RosterError ? permit : need(permit);
    if (denial === undefined) this.decided = true;
    return denial;
  }

  /**
   * Passes the caller's current permissions to `done`, which must decide synchronously. Passes undefined while auth is
   * disabled.
   */
  #withPermit(done: (permit: Permit | RosterError | undefined) => void): void {
    const { auth } = this.#context.machine;
    if (!auth.enabled) {
      done(this.#checkCertificate());
      return;
    }
    const session = this.#session;
    if (this.#access.bound && session !== undefined && this.#checkSession(session) === undefined) {
      done(auth.permit(session.user));
      return;
    }
    this.#identify((caller) => {
      if (!auth.enabled) done(this.#checkCertificate());
      else done(caller instanceof RosterError ? caller : this.#resolvePermit(caller));
    });
  }

  /** Called while auth is disabled, which can happen after the guard has admitted the call. */
  #checkCertificate(): RosterError | undefined {
    return this.#call.lacksCertificate === true ? rosterError('CertificateRequired') : undefined;
  }

  #resolvePermit(caller: KnownUser | undefined): Permit | RosterError {
    const { auth } = this.#context.machine;
    if (caller === undefined || caller.user === '') return rosterError('UserEmpty');
    if (caller.revision !== undefined && caller.revision < auth.revision) return rosterError('AuthOldRevision');
    const permit = auth.permit(caller.user);
    if (permit === undefined) return rosterError('PermissionDenied');
    this.#session = { user: caller.user, password: auth.user(caller.user)!.password, credential: caller.credential };
    return permit;
  }

  /**
   * Checks that the credential is still valid, or that the user still exists with the same password hash. Hashes are
   * salted, so a recreated user has a different hash.
   */
  #checkSession({ user, password, credential }: Session): RosterError | undefined {
    if (credential !== undefined) {
      const record = this.#context.security.credentials.verify(credential.hash);
      return record instanceof RosterError ? toCallerError(credential, record) : undefined;
    }
    const known = this.#context.machine.auth.user(user);
    return known !== undefined && bytesEqual(known.password, password) ? undefined : rosterError('InvalidAuthToken');
  }

  /** The credential must have just been verified. */
  #describe({ hash }: CallerCredential): NonNullable<Admission['credential']> {
    return { hash, name: formatCredentialName(this.#context.machine.auth.credentials.get(hash)!) };
  }

  /**
   * A token takes precedence over a client certificate. An invalid token is rejected even if a certificate is present.
   */
  #identify(decide: (who: KnownUser | undefined | RosterError) => void): void {
    const done = (caller: KnownUser | undefined | RosterError) => {
      if (!(caller instanceof RosterError)) this.user = caller?.user;
      decide(caller);
    };
    const token = readToken(this.#call);
    if (token === undefined) {
      const user = this.#call.commonName;
      done(user === undefined || user === '' ? undefined : { user, revision: undefined });
      return;
    }
    this.#context.security.identify(
      token,
      (caller) => {
        if (!(caller instanceof RosterError) && caller.credential !== undefined) {
          this.credential ??= this.#describe(caller.credential);
          this.onCredential?.(caller.credential);
        }
        done(caller);
      },
      this.#call.isPassive,
    );
  }
}

export function readToken(call: CallContext): string | undefined {
  const token = call.metadata('token') ?? call.metadata('authorization');
  return parseBearer(token) ?? token;
}
