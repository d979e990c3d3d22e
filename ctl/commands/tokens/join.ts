/** Collects what a join token tells a new host about the cluster. */

import type { JoinSettings } from '../../../client/credentials/join-token.ts';
import {
  AUTHORITIES_MAX,
  type Authorities,
  checkAuthorities,
  parseAuthorities,
} from '../../../client/enrollment/ca-bundle.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { splitEndpoints } from '../../../client/flags/connection.ts';
import { parseEndpoint } from '../../../client/transport/address.ts';
import { CLIENT_CERT_REQUIRED, UNTRUSTED_SERVER } from '../../../client/transport/connection-probe.ts';
import { RosterError } from '../../../core/errors.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';

export const JOIN_TTL_DEFAULT = '24h';

/** Rejects unless a host without a client certificate can verify the cluster with the result. */
export async function describeCluster(
  context: Context,
  joinEndpoints: string | undefined,
): Promise<Pick<JoinSettings, 'endpoints' | 'caFingerprints'>> {
  const { endpoints: own, tls } = context.globals;
  if (tls?.insecureSkipVerify) {
    throw new CommandError('a join token vouches for the CA, so it needs a verified connection', Exit.BAD_ARGUMENTS);
  }
  const authorities = await fetchAuthorities(context);
  const endpoints = joinEndpoints === undefined ? await listTlsUrls(context) : parseJoinEndpoints(joinEndpoints);
  if (authorities.size === 0 || endpoints.length === 0) {
    const error = new CommandError('join tokens require members with https:// client URLs and a --trusted-ca-file');
    error.hint = 'set them up with roster init member --tls DIR --client-cert-optional';
    throw error;
  }
  if (authorities.size > AUTHORITIES_MAX) {
    throw new CommandError(`a join token pins at most ${AUTHORITIES_MAX} CAs; shorten the members' --trusted-ca-file`);
  }
  // The hosts' endpoints may be unreachable from here.
  const reachable = own.filter((endpoint) => parseEndpoint(endpoint, tls !== undefined).secure);
  await checkHostAccess(context, reachable.length > 0 ? reachable : endpoints, authorities);
  return { endpoints, caFingerprints: [...authorities.keys()] };
}

export async function fetchAuthorities({ client, call }: Context): Promise<Authorities> {
  return parseAuthorities(await new CredentialCalls(client).fetchCaBundle(call));
}

async function listTlsUrls({ client, call }: Context): Promise<string[]> {
  const { members } = await client.memberList(call);
  const urls = members.flatMap(({ isLearner, clientURLs }) => (isLearner ? [] : clientURLs));
  return [...new Set(urls.filter((url) => url.startsWith('https://')))].sort();
}

function parseJoinEndpoints(text: string): string[] {
  const endpoints = splitEndpoints(text);
  if (endpoints.length > 0 && endpoints.every((endpoint) => parseEndpoint(endpoint, true).secure)) return endpoints;
  throw new CommandError('--join-endpoints must list host:port addresses or https:// URLs', Exit.BAD_ARGUMENTS);
}

async function checkHostAccess({ io }: Context, endpoints: readonly string[], authorities: Authorities): Promise<void> {
  try {
    await checkAuthorities(endpoints, authorities, io.signal);
  } catch (cause) {
    if (!(cause instanceof RosterError) || cause.kind === 'cancelled') throw cause;
    const error = new CommandError(`hosts could not join: ${cause.message}`);
    if (cause.message.includes(CLIENT_CERT_REQUIRED)) error.hint = 'start every member with --client-cert-optional';
    if (cause.message.includes(UNTRUSTED_SERVER))
      error.hint = "add the CA of the members' certificates to their --trusted-ca-file";
    throw error;
  }
}
