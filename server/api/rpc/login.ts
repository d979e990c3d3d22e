/**
 * etcdserverpb.Auth/Authenticate: exchanges a username and password for a token. Takes the same time whether or not the
 * user exists. The token is issued only if the password has not changed since it was verified. The secret of a
 * credential also works as its user's password, and yields a token that ends with the credential.
 */

import { isSecret } from '../../../client/credentials/token-secret.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { bytesEqual } from '../../../core/util/bytes.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type CallContext, type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { createResponseHeader, type RpcContext } from './context.ts';

/** Maximum number of attempts to issue a token when the auth state changes after the password was verified. */
export const TOKEN_ATTEMPTS_MAX = 8;

/** Issues a token, or fails with AuthOldRevision if the auth revision is no longer `revision`. */
type Issuer<Token> = (revision: number, done: UnaryCallback<Token>) => void;

export function createAuthenticateMethod(context: RpcContext): Method {
  return unary(rpcs.authenticate, (call, request, done) => {
    const respond: UnaryCallback<string> = (token) => {
      if (token instanceof RosterError) done(token);
      else done({ header: createResponseHeader(context, context.machine.store.revision), token });
    };
    if (isSecret(request.password)) return logInWithSecret(context, call, request, respond);
    const issue: Issuer<string> = (revision, onIssued) =>
      context.security.tokens.issue(request.name, revision, onIssued);
    logInWithPassword(context, call, request, issue, respond);
  });
}

/** The name may be empty, because the secret identifies its user. */
function logInWithSecret(
  context: RpcContext,
  { remote }: CallContext,
  { name, password }: m.AuthenticateRequest,
  done: UnaryCallback<string>,
): void {
  const { node, machine, security } = context;
  node.linearizableRead((error) => {
    if (error !== undefined || !machine.auth.enabled) return done(error ?? rosterError('AuthNotEnabled'));
    security.identify(password, (caller) => {
      if (caller instanceof RosterError || (name !== '' && name !== caller.user)) {
        security.onLoginFailed(name, remote);
        return done(caller instanceof RosterError ? caller : rosterError('AuthFailed'));
      }
      const issue: Issuer<string> = (revision, onIssued) =>
        security.tokens.issue(caller.user, revision, onIssued, caller.credential!.hash);
      issueToken(context, issue, TOKEN_ATTEMPTS_MAX, done);
    });
  });
}

/** Calls `issue` if the password is correct. */
export function logInWithPassword<Token>(
  context: RpcContext,
  call: CallContext,
  request: m.AuthenticateRequest,
  issue: Issuer<Token>,
  done: UnaryCallback<Token>,
): void {
  const { node, machine, security } = context;
  // During a login storm, most attempts are rejected here without a round trip to the leader.
  if (machine.auth.enabled && security.passwords.isOverloaded(call)) {
    done(rosterError('RequestTooManyRequests'));
    return;
  }
  const onChecked: UnaryCallback<Uint8Array> = (hash) => {
    if (hash instanceof RosterError) return done(hash);
    const issueIfUnchanged: Issuer<Token> = (revision, onIssued) => {
      const user = machine.auth.user(request.name);
      if (user !== undefined && bytesEqual(user.password, hash)) issue(revision, onIssued);
      else onIssued(rosterError('AuthFailed'));
    };
    issueToken(context, issueIfUnchanged, TOKEN_ATTEMPTS_MAX, done);
  };
  node.linearizableRead((error) =>
    error === undefined ? checkPassword(context, call, request, onChecked) : done(error),
  );
}

/** `done` receives the password hash that matched. */
function checkPassword(
  context: RpcContext,
  call: CallContext,
  { name, password }: m.AuthenticateRequest,
  done: UnaryCallback<Uint8Array>,
): void {
  const { security, machine } = context;
  const { remote } = call;
  if (!machine.auth.enabled) {
    done(rosterError('AuthNotEnabled'));
    return;
  }
  if (!security.gate.enter(remote, name)) {
    done(rosterError('RequestTooManyRequests'));
    return;
  }
  // Users without a password cannot log in. etcd has a separate error for them, which reveals that the user exists.
  const stored = machine.auth.user(name)?.password;
  const hash = stored === undefined || stored.length === 0 ? undefined : stored;
  const onCompared = (matches: boolean | RosterError) => {
    security.gate.leave(remote, name, matches === false);
    if (matches instanceof RosterError) return done(matches);
    if (!matches || hash === undefined) {
      security.onLoginFailed(name, remote);
      return done(rosterError('AuthFailed'));
    }
    done(hash);
  };
  security.passwords.compare(password, hash, onCompared, call, name);
}

function issueToken<Token>(
  context: RpcContext,
  issue: Issuer<Token>,
  attemptsLeft: number,
  done: UnaryCallback<Token>,
): void {
  const { auth } = context.machine;
  if (!auth.enabled) {
    done(rosterError('AuthNotEnabled'));
    return;
  }
  issue(auth.revision, (token) => {
    const isStale = token instanceof RosterError && token.code === 'AuthOldRevision';
    if (isStale && attemptsLeft > 1) issueToken(context, issue, attemptsLeft - 1, done);
    else done(token);
  });
}
