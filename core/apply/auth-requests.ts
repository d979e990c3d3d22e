/** Applies user, role, and token log entries to the auth store. Each entry yields its RPC response. */
import type { AuthStore, MaybeError } from '../auth/auth-store.ts';
import { checkRoleGrant } from '../auth/credential-rules.ts';
import { type RosterError, rosterError } from '../errors.ts';
import type { EmptyResult, ResultOf } from '../machine/machine.ts';
import type { InternalRequest, Login } from '../wire/stored.ts';
import { createHeader } from './header.ts';

/**
 * Applies entry `index`. `revision` is the store revision for the response header. Returns `undefined` if the request
 * is not an auth request.
 */
export function applyAuthRequest(
  auth: AuthStore,
  request: InternalRequest,
  index: number,
  revision: number,
): EmptyResult | RosterError | undefined {
  const respond = (error: MaybeError) => error ?? { header: createHeader(revision) };
  if (request.auth_login !== undefined) return login(auth, request.auth_login, index, revision);
  if (request.auth_tokens_renew !== undefined) {
    auth.tokens.renew(request.auth_tokens_renew.hashes, index);
    return respond(undefined);
  }
  if (request.auth_tokens_end !== undefined) {
    auth.tokens.revoke(request.auth_tokens_end.hashes);
    return respond(undefined);
  }
  const change = resolveAuthChange(auth, request);
  return change === undefined ? undefined : respond(change());
}

/**
 * The password was checked at an earlier auth revision. If users or roles have changed since, it must be checked again.
 */
function login(
  auth: AuthStore,
  { user, token_hash, auth_revision, credential }: Login,
  index: number,
  revision: number,
): ResultOf<Pick<InternalRequest, 'auth_login'>> {
  if (!auth.enabled) return rosterError('AuthNotEnabled');
  if (auth_revision !== auth.revision) return rosterError('AuthOldRevision');
  if (auth.user(user) === undefined) return rosterError('AuthFailed');
  if (credential !== undefined && auth.credentials.get(credential)?.revoked_ms !== 0) return rosterError('AuthFailed');
  auth.tokens.add(token_hash, user, index, credential);
  return { header: createHeader(revision), index };
}

function resolveAuthChange(auth: AuthStore, request: InternalRequest): (() => MaybeError) | undefined {
  const { auth_user_add, auth_user_change_password, auth_user_grant_role, auth_user_revoke_role } = request;
  const { auth_role_grant_permission: grant, auth_role_revoke_permission: revoke } = request;
  if (request.auth_enable !== undefined) return () => auth.enable();
  if (request.auth_disable !== undefined) return () => auth.disable();
  if (auth_user_add !== undefined) return () => auth.addUser(auth_user_add);
  if (request.auth_user_delete !== undefined)
    return () => auth.deleteUser(request.auth_user_delete!.name, request.time_ms);
  if (auth_user_change_password !== undefined)
    return () => auth.changePassword(auth_user_change_password, request.time_ms);
  if (auth_user_grant_role !== undefined) {
    const { user, role } = auth_user_grant_role;
    return () => checkRoleGrant(auth, user, role, request.time_ms ?? 0) ?? auth.grantRole(user, role);
  }
  if (auth_user_revoke_role !== undefined)
    return () => auth.revokeRole(auth_user_revoke_role.name, auth_user_revoke_role.role);
  if (request.auth_role_add !== undefined) return () => auth.addRole(request.auth_role_add!.name);
  if (request.auth_role_delete !== undefined) return () => auth.deleteRole(request.auth_role_delete!.role);
  if (grant !== undefined) return () => auth.grantPermission(grant.name, grant.perm);
  if (revoke !== undefined) return () => auth.revokePermission(revoke.role, revoke.key, revoke.range_end);
  return undefined;
}
