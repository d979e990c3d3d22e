/**
 * Proxies Cluster/MemberList. With --advertise-client-url, the list contains proxies instead of members, so that
 * clients that auto-sync their endpoints keep using the proxies.
 */
import { hostname } from 'node:os';
import { rpcs } from '../../../core/rpc/table.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { completeCall } from './caller.ts';
import { forwardUnary } from './forward.ts';
import { createProxyMember, type ProxyRegistration } from './registration.ts';

export interface ClusterProxyDeps {
  readonly upstream: Upstream;
  /** See --advertise-client-url. If empty, the real members are listed. */
  readonly advertisedUrl: string;
  readonly registration: Pick<ProxyRegistration, 'members'> | undefined;
}

export function createClusterProxyMethods({ upstream, advertisedUrl, registration }: ClusterProxyDeps): Method[] {
  if (advertisedUrl === '') return [forwardUnary(upstream, rpcs.memberList)];
  const own = createProxyMember(hostname(), advertisedUrl);
  const listMembers = async () => {
    const registered = await registration?.members();
    // No proxy is registered yet, so list at least this one.
    return { members: registered === undefined || registered.length === 0 ? [own] : registered };
  };
  return [unary(rpcs.memberList, (_call, _request, done) => completeCall(listMembers(), done))];
}
