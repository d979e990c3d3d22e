/** Network preflight checks, which run before the membership is changed. */
import type { Client } from '../../../client/etcd/client.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { createLogger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { fetchMembers } from '../../member/peer/peer-client.ts';
import { openMemberTls } from '../../transport/tls/member-tls.ts';
import { setupError } from '../setup/files.ts';
import { formatMemberLabel } from './plan.ts';

const TIMEOUT_MS = 5000;

/** Connects the way the new member will, to detect a firewall or a certificate from a different CA. */
export async function checkPeerAccess(flags: ServeFlags, peers: readonly Member[]): Promise<void> {
  const urls = peers.flatMap(({ peerURLs }) => peerURLs);
  if (flags['peer-cert-file'] === '' && urls.every((url) => url.startsWith('https:'))) {
    throw setupError('the members use TLS; set --tls');
  }
  const tls = await openMemberTls(flags, createLogger({ level: 'error', format: 'console', outputs: ['stderr'] }));
  try {
    await fetchMembers(urls, { tls: tls.peer, timeoutMs: TIMEOUT_MS });
  } finally {
    tls.close();
  }
}

/** The leader also protects the quorum, but only with --strict-reconfig-check. */
export async function checkRemoval(client: Client, member: Member, remaining: readonly Member[]): Promise<void> {
  const voters = remaining.filter(({ isLearner }) => !isLearner);
  const [isAlive, ...responses] = await Promise.all([member, ...voters].map((peer) => isResponding(client, peer)));
  if (isAlive) throw setupError(`cannot replace ${formatMemberLabel(member)}: it is still running; stop it first`);
  const unreachable = voters.filter((_, i) => !responses[i]).map(formatMemberLabel);
  if (unreachable.length * 2 >= voters.length) {
    throw setupError(
      `cannot replace ${formatMemberLabel(member)} without risking quorum: no response from ${unreachable.join(', ')}`,
    );
  }
}

/** Returns true only if at least one endpoint responds and no responding endpoint has a leader. */
export async function lacksQuorum(client: Client, endpoints: readonly string[]): Promise<boolean> {
  const results = await Promise.allSettled(endpoints.map((url) => client.status(url, { timeoutMs: TIMEOUT_MS })));
  const responses = results.filter((result) => result.status === 'fulfilled');
  return responses.length > 0 && responses.every(({ value }) => value.leader === 0n);
}

export async function isResponding(client: Client, { ID, clientURLs }: Member): Promise<boolean> {
  const results = await Promise.allSettled(clientURLs.map((url) => client.status(url, { timeoutMs: TIMEOUT_MS })));
  return results.some((result) => result.status === 'fulfilled' && result.value.header?.member_id === ID);
}
