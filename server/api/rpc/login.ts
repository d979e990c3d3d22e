/**
 * etcdserverpb.Auth/Authenticate: exchanges a username and password for a token. Takes the same time whether or not the
 * user exists. The token is issued only if the password has not changed since it was verified.
 */

import { RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { bytesEqual } from '../../../core/util/bytes.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type CallContext, type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { createResponseHeader, type RpcContext } from './context.ts';

/** Maximum number of attempts to issue a token when the auth state changes after the password was verified. */
export const TOKEN_ATTEMPTS_MAX = 8;

export function createAuthenticateMethod(context: RpcContext): Method {
  return unary(rpcs.authenticate, (call, { name, password }, done) => {
    // During a login storm, most attempts are rejected here without a round trip to the leader.
    if (context.machine.auth.enabled && context.security.passwords.isOverloaded(call)) {
      done(rosterError('RequestTooManyRequests'));
      return;
    }
    context.node.linearizableRead((error) => {
      if (error === undefined) checkPassword(context, call, name, password, done);
      else done(error);
    });
  });
}

function checkPassword(
  context: RpcContext,
  call: CallContext,
  name: string,
  password: string,
  done: UnaryCallback<m.AuthenticateResponse>,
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
    issueToken(context, name, hash, TOKEN_ATTEMPTS_MAX, done);
  };
  security.passwords.compare(password, hash, onCompared, call, name);
}

/** `hash` is the password hash that was checked. */
function issueToken(
  context: RpcContext,
  name: string,
  hash: Uint8Array,
  attemptsLeft: number,
  done: UnaryCallback<m.AuthenticateResponse>,
): void {
  const { security, machine } = context;
  const { auth } = machine;
  if (!auth.enabled) {
    done(rosterError('AuthNotEnabled'));
    return;
  }
  const user = auth.user(name);
  if (user === undefined || !bytesEqual(user.password, hash)) {
    done(rosterError('AuthFailed'));
    return;
  }
  security.tokens.issue(name, auth.revision, (token) => {
    if (!(token instanceof RosterError)) done({ header: createResponseHeader(context, machine.store.revision), token });
    else if (token.code === 'AuthOldRevision' && attemptsLeft > 1)
      issueToken(context, name, hash, attemptsLeft - 1, done);
    else done(token);
  });
}
