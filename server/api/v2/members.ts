/** /v2/members and /v2/machines (etcd: v2http.membersHandler), built on the Cluster RPCs. */

import type { Context } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { type Admin, AdminError, type AdminRequest } from './admin.ts';
import { parseRequestTarget } from './call.ts';
import { methodNotAllowed } from './keys.ts';

const PREFIX = '/v2/members';

export class MembersHandler {
  readonly #admin: Admin;

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  handle(c: Context): Promise<Response> {
    const name = parseRequestTarget(c).path.slice(PREFIX.length).replace(/^\//, '');
    return this.#admin.run(c, ['GET', 'POST', 'DELETE', 'PUT'], (request) => {
      if (request.method === 'GET') return this.#get(request, name);
      if (request.method === 'POST') return this.#add(request);
      return this.#updateOrRemove(request, name);
    });
  }

  handleMachines(c: Context): Promise<Response> {
    return this.#admin.run(c, ['GET', 'HEAD'], async (request) => {
      const members = await this.#list(request);
      if (members instanceof RosterError) return members;
      const urls = members.flatMap(({ clientURLs }) => clientURLs).sort();
      return new Response(urls.join(', '), { headers: { 'Content-Type': 'text/plain; charset=utf-8' } });
    });
  }

  async #get(request: AdminRequest, name: string): Promise<Response | AdminError | RosterError> {
    const members = await this.#list(request);
    if (members instanceof RosterError) return members;
    if (name === '') return request.json({ members: members.map(toV2Member) });
    if (name !== 'leader') return new AdminError(404, 'Not found');
    const { leader } = this.#admin.context.node.status();
    const member = members.find(({ ID }) => ID === leader);
    return member === undefined ? new AdminError(503, 'During election') : request.json(toV2Member(member));
  }

  async #add(request: AdminRequest): Promise<Response | AdminError | RosterError> {
    const peerURLs = await readPeerUrls(request);
    if (peerURLs instanceof AdminError) return peerURLs;
    const added = await request.rpc(rpcs.memberAdd, { peerURLs, isLearner: false });
    return added instanceof RosterError ? toMemberError(added, '') : request.json(toV2Member(added.member!), 201);
  }

  async #updateOrRemove(request: AdminRequest, name: string): Promise<Response | AdminError | RosterError> {
    if (name === '') return methodNotAllowed(['GET', 'POST']);
    const notFoundError = new AdminError(404, `No such member: ${name}`);
    const ID = /^[0-9a-fA-F]{1,16}$/.test(name) ? BigInt(`0x${name}`) : undefined;
    if (ID === undefined) return notFoundError;
    let result: object;
    if (request.method === 'DELETE') result = await request.rpc(rpcs.memberRemove, { ID });
    else {
      const peerURLs = await readPeerUrls(request);
      if (peerURLs instanceof AdminError) return peerURLs;
      result = await request.rpc(rpcs.memberUpdate, { ID, peerURLs });
    }
    if (!(result instanceof RosterError)) return request.empty(204);
    if (result.code === 'MemberNotFound' && this.#admin.context.machine.membership.isRemoved(ID)) {
      return new AdminError(410, `Member permanently removed: ${name}`);
    }
    return toMemberError(result, name);
  }

  async #list(request: AdminRequest): Promise<Member[] | RosterError> {
    const listed = await request.rpc(rpcs.memberList, { linearizable: false });
    return listed instanceof RosterError ? listed : listed.members;
  }
}

async function readPeerUrls(request: AdminRequest): Promise<string[] | AdminError> {
  if (request.contentType !== 'application/json') {
    return new AdminError(415, `Bad Content-Type ${request.contentType}, accept application/json`);
  }
  const body = await request.body();
  if (body === undefined) return new AdminError(400, 'the request body is not a JSON object');
  const urls = body.peerURLs;
  if (!Array.isArray(urls) || urls.length === 0 || !urls.every((url) => typeof url === 'string')) {
    return new AdminError(400, 'no valid URLs given');
  }
  return urls;
}

function toMemberError(error: RosterError, id: string): AdminError | RosterError {
  if (error.code === 'MemberNotFound') return new AdminError(404, `No such member: ${id}`);
  if (error.code === 'PeerURLExist') return new AdminError(409, 'membership: peerURL exists');
  if (error.code === 'MemberExist') return new AdminError(409, 'membership: ID exists');
  if (error.code === 'MemberBadURLs') return new AdminError(400, error.message);
  return error;
}

function toV2Member({ ID, name, peerURLs, clientURLs }: Member): object {
  return { id: ID.toString(16), name, peerURLs, clientURLs };
}
