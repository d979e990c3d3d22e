/**
 * Proxies Cluster/MemberList. With --advertise-client-url, the list contains proxies instead of members, so that
 * clients that auto-sync their endpoints keep using the proxies.
 */
import { hostname } from 'node:os';
import { rpcs } from '../../../core/rpc/table.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { settle } from './caller.ts';
import { forwarded } from './forward.ts';
import { proxyMember, type Registration } from './registration.ts';

export interface ClusterWorld {
  readonly upstream: Upstream;
  /** See --advertise-client-url. If empty, the real members are listed. */
  readonly advertised: string;
  readonly registration: Pick<Registration, 'members'> | undefined;
}

export function clusterMethods({ upstream, advertised, registration }: ClusterWorld): Method[] {
  if (advertised === '') return [forwarded(upstream, rpcs.memberList)];
  const own = proxyMember(hostname(), advertised);
  const members = async () => {
    const registered = await registration?.members();
    // No proxy is registered yet, so list at least this one.
    return { members: registered === undefined || registered.length === 0 ? [own] : registered };
  };
  return [unary(rpcs.memberList, (_call, _request, done) => settle(members(), done))];
}
