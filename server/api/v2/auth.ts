/**
 * /v2/auth: enables and disables auth, and routes requests for users and roles, which are shared with v3. Checks the
 * caller's permissions before revealing anything.
 */

import type { Context } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { AuthStatusResponse } from '../../../core/wire/messages.ts';
import { type Admin, AdminError, type AdminRequest, notFound } from './admin.ts';
import { parseRequestTarget } from './call.ts';
import { FormError, unescapePath } from './form.ts';
import { handleRole, listRoles } from './roles.ts';
import { handleUser, listUsers } from './users.ts';

const PREFIX = '/v2/auth/';

export class AuthHandler {
  readonly #admin: Admin;

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  async handle(c: Context): Promise<Response> {
    const path = unescapePath(parseRequestTarget(c).path.slice(PREFIX.length));
    const [kind, name = '', ...more] =
      path instanceof FormError ? [] : Buffer.from(path, 'latin1').toString().split('/');
    if (kind === 'enable' && name === '') {
      return this.#admin.run(c, ['GET', 'PUT', 'DELETE'], (request) => this.#handleEnable(request));
    }
    if (kind !== 'users' && kind !== 'roles') return notFound();
    if (more.length > 0) return this.#admin.renderError(new AdminError(400, 'Invalid path', false));
    if (name === '') return this.#admin.run(c, ['GET'], (request) => this.#runAsRoot(request, LIST_HANDLERS[kind]));
    return this.#admin.run(c, ['GET', 'PUT', 'DELETE'], (request) =>
      this.#runAsRoot(request, (authorized) => ITEM_HANDLERS[kind](authorized, name)),
    );
  }

  /** Only root may see which users and roles exist. */
  async #runAsRoot<T>(request: AdminRequest, work: (request: AdminRequest) => Promise<T>): Promise<T | RosterError> {
    const allowed = await request.rpc(this.#admin.v2.admin);
    return allowed instanceof RosterError ? allowed : work(request);
  }

  async #handleEnable(request: AdminRequest): Promise<Response | AdminError | RosterError> {
    const status = await request.rpc(rpcs.authStatus);
    if (status instanceof RosterError) return status;
    if (request.method === 'GET') return request.json({ enabled: status.enabled });
    return this.#runAsRoot(request, () =>
      request.method === 'PUT' ? enableAuth(request, status) : disableAuth(request, status),
    );
  }
}

const LIST_HANDLERS = { users: listUsers, roles: listRoles };
const ITEM_HANDLERS = { users: handleUser, roles: handleRole };

async function enableAuth(
  request: AdminRequest,
  { enabled }: AuthStatusResponse,
): Promise<Response | AdminError | RosterError> {
  if (enabled) return new AdminError(409, 'auth: already enabled');
  const result = await request.rpc(rpcs.authEnable);
  if (!(result instanceof RosterError)) return request.emptySuccess();
  return result.code === 'RootUserNotExist' || result.code === 'RootRoleNotExist'
    ? new AdminError(409, 'auth: No root user available, please create one')
    : result;
}

async function disableAuth(
  request: AdminRequest,
  { enabled }: AuthStatusResponse,
): Promise<Response | AdminError | RosterError> {
  if (!enabled) return new AdminError(409, 'auth: already disabled');
  const result = await request.rpc(rpcs.authDisable);
  return result instanceof RosterError ? result : request.emptySuccess();
}
