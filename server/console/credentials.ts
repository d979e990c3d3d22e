/** Lists tokens and enrolled hosts. The RPC requires the root role. */
import type { Hono } from 'hono';
import { computeTokenState, isEnrolledHost, isToken, KIND_NAMES } from '../../core/auth/credential-listing.ts';
import { RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { fromByteString, toByteString } from '../../core/util/bytes.ts';
import type { LocalRpcClient } from '../../lib/grpc/call/local-rpc-client.ts';
import { HttpCall } from '../api/http/http-call.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { renderError } from './render-error.ts';

/** Serves `/credentials?cursor=HEX` one page at a time, because a cluster can have 100,000 credentials. */
export function mountCredentials(app: Hono, { machine }: RpcContext, own: LocalRpcClient): void {
  app.get('/credentials', async (c) => {
    const cursor = toByteString(Buffer.from(c.req.query('cursor') ?? '', 'hex'));
    const page = await own.tryCall(rpcs.credentialList, new HttpCall(c), { cursor });
    if (page instanceof RosterError) return renderError(c, page);
    const nowMs = Date.now();
    return c.json({
      tokens: page.credentials.filter(isToken).map((token) => ({
        name: token.name,
        kind: KIND_NAMES[token.kind],
        user: token.user,
        state: computeTokenState(token, nowMs),
        created: token.created_ms,
        expires: token.expires_ms || null,
        lastUsed: token.used_ms || null,
      })),
      hosts: page.credentials.filter(isEnrolledHost).map((host) => ({
        name: host.name,
        pool: host.user,
        // The join token can be on another page.
        token: machine.auth.credentials.get(host.parent)?.name ?? null,
        enrolled: host.created_ms,
        lastUsed: host.used_ms || null,
      })),
      next: Buffer.from(fromByteString(page.next)).toString('hex'),
    });
  });
}
