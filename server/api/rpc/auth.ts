/**
 * etcdserverpb.Auth. Passwords are hashed here, before anything is replicated. User and role changes are validated when
 * their entry is applied (core/auth). Reads wait for a ReadIndex.
 */

import type { AuthStore } from '../../../core/auth/auth-store.ts';
import { ROOT_ROLE } from '../../../core/auth/permit.ts';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { fromBase64 } from '../../../core/util/bytes.ts';
import * as m from '../../../core/wire/messages.ts';
import { type CallContext, type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { isBcryptHash } from '../security/passwords.ts';
import { afterReadIndex, createResponseHeader, proposeRequest, type RpcContext } from './context.ts';
import { createAuthenticateMethod } from './login.ts';

/** Reported as the permission of the root role. */
const ROOT_PERMISSION: m.Permission = { permType: m.PermissionType.values.READWRITE, key: '', range_end: '\0' };

export function createAuthMethods(context: RpcContext): Method[] {
  return [
    unary(rpcs.authEnable, (call, request, done) => proposeRequest(context, call, { auth_enable: request }, done)),
    unary(rpcs.authDisable, (call, request, done) => proposeRequest(context, call, { auth_disable: request }, done)),
    createStatusMethod(context),
    createAuthenticateMethod(context),
    createUserAddMethod(context),
    createChangePasswordMethod(context),
    unary(rpcs.userDelete, (call, request, done) => proposeRequest(context, call, { auth_user_delete: request }, done)),
    unary(rpcs.userGrantRole, (call, request, done) =>
      proposeRequest(context, call, { auth_user_grant_role: request }, done),
    ),
    unary(rpcs.userRevokeRole, (call, request, done) =>
      proposeRequest(context, call, { auth_user_revoke_role: request }, done),
    ),
    unary(rpcs.roleAdd, (call, request, done) => proposeRequest(context, call, { auth_role_add: request }, done)),
    unary(rpcs.roleDelete, (call, request, done) => proposeRequest(context, call, { auth_role_delete: request }, done)),
    unary(rpcs.roleGrantPermission, (call, request, done) =>
      proposeRequest(context, call, { auth_role_grant_permission: request }, done),
    ),
    unary(rpcs.roleRevokePermission, (call, request, done) =>
      proposeRequest(context, call, { auth_role_revoke_permission: request }, done),
    ),
    ...createReadMethods(context),
  ];
}

/** Requires no authentication, because clients call it to find out whether they need credentials. */
function createStatusMethod(context: RpcContext): Method {
  const { machine, node } = context;
  return unary(rpcs.authStatus, (_call, _request, done) =>
    node.linearizableRead((error) => {
      if (error !== undefined) return done(error);
      const { enabled, revision: authRevision } = machine.auth;
      done({ header: createResponseHeader(context, machine.store.revision), enabled, authRevision });
    }),
  );
}

// ---- passwords

function createUserAddMethod(context: RpcContext): Method {
  return unary(rpcs.userAdd, (call, request, done) => {
    const { name, options } = request;
    if (options?.no_password === true) {
      const auth_user_add = { name, password_hash: new Uint8Array(0), no_password: true };
      return proposeRequest(context, call, { auth_user_add }, done);
    }
    withHash(context, call, request.password, done, (password_hash) =>
      proposeRequest(context, call, { auth_user_add: { name, password_hash, no_password: false } }, done),
    );
  });
}

function createChangePasswordMethod(context: RpcContext): Method {
  return unary(rpcs.userChangePassword, (call, { name, password, hashedPassword }, done) => {
    const change = (password_hash: Uint8Array) =>
      proposeRequest(context, call, { auth_user_change_password: { name, password_hash, no_password: false } }, done);
    if (password !== '' || hashedPassword === '') return withHash(context, call, password, done, change);
    // As in etcd 3.5 and later, accepting a hash lets operators copy a user to another cluster without knowing the
    // password.
    const hash = fromBase64(hashedPassword);
    if (hash === undefined || !isBcryptHash(hash)) {
      return done(
        otherError(GrpcStatus.INVALID_ARGUMENT, 'etcdserver: hashedPassword must be a base64-encoded bcrypt hash'),
      );
    }
    change(hash);
  });
}

function withHash<Res extends object>(
  context: RpcContext,
  call: CallContext,
  password: string,
  done: UnaryCallback<Res>,
  onHash: (hash: Uint8Array) => void,
): void {
  context.security.passwords.hash(password, (hash) => (hash instanceof RosterError ? done(hash) : onHash(hash)), call);
}

// ---- reads

function createReadMethods(context: RpcContext): Method[] {
  const { machine } = context;
  const serveRead = <Req extends object, Res extends { header?: m.ResponseHeader | undefined }>(
    call: CallContext,
    request: Req,
    done: UnaryCallback<Res>,
    read: (auth: AuthStore) => Omit<Res, 'header'> | RosterError,
  ): void =>
    afterReadIndex(
      context,
      call,
      request,
      false,
      () => {
        const result = read(machine.auth);
        if (result instanceof RosterError) return result;
        return { header: createResponseHeader(context, machine.store.revision), ...result } as Res;
      },
      done,
    );

  return [
    unary(rpcs.userGet, (call, request, done) =>
      serveRead(call, request, done, (auth) => {
        const user = auth.user(request.name);
        return user === undefined ? rosterError('UserNotFound') : { roles: user.roles };
      }),
    ),
    unary(rpcs.userList, (call, request, done) =>
      serveRead(call, request, done, (auth) => ({ users: auth.userNames() })),
    ),
    unary(rpcs.roleGet, (call, request, done) =>
      serveRead(call, request, done, (auth) => {
        const role = auth.role(request.role);
        if (role === undefined) return rosterError('RoleNotFound');
        return { perm: role.name === ROOT_ROLE ? [ROOT_PERMISSION] : role.keyPermission };
      }),
    ),
    unary(rpcs.roleList, (call, request, done) =>
      serveRead(call, request, done, (auth) => ({ roles: auth.roleNames() })),
    ),
  ];
}
