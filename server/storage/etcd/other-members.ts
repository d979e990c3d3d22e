/** Decides whether a member of an etcd cluster may start a new cluster. */
import { connect } from 'node:net';
import type { Member } from '../../../core/wire/messages.ts';
import { getErrorCode } from '../disk/disk-error.ts';
import { conversionError } from './conversion-error.ts';

const CONNECT_TIMEOUT_MS = 3000;

/** The etcd member that a directory belongs to. */
export interface EtcdMember {
  readonly self: Member;
  /** The other members of its cluster. */
  readonly others: readonly Member[];
  /** Whether the member was removed from its cluster. */
  readonly removed: boolean;
  readonly wasLearner: boolean;
  /** Index and term of its last log entry. Raft compares these to find the most complete log. */
  readonly index: number;
  readonly term: number;
}

export interface NewClusterOptions {
  /** Accepts a directory from a multi-member cluster, and makes its member the only one. */
  readonly forceNewCluster: boolean;
  /** Names or hexadecimal IDs of members to skip when probing. */
  readonly assumeStopped?: readonly string[];
}

/** Throws a RosterError unless the member is alone, or a new cluster is forced and all other members are stopped. */
export async function checkOtherMembers(root: string, member: EtcdMember, options: NewClusterOptions): Promise<void> {
  const { self, others, index, term, removed, wasLearner } = member;
  if (others.length === 0 && !removed) return;
  if (!options.forceNewCluster) {
    const role = removed ? 'which was removed from its' : `one of ${others.length + 1} members of an`;
    const voters = [...(removed || wasLearner ? [] : [self]), ...others.filter(({ isLearner }) => !isLearner)];
    throw conversionError(
      `${root} belongs to ${wasLearner ? 'learner' : 'member'} ${formatMemberName(self)}, ${role} etcd cluster; its last entry is ${index} of term ${term}. Stop all members and compare their last entries; the comparison must include a majority of the voters (${voters.map(formatMemberName).join(', ')}). Pick the member with the highest term, breaking ties by the highest entry, and start it with --force-new-cluster to make it the first member of a new cluster. Then add each remaining member with \`rosterctl member add\` and start it with an empty --data-dir and --initial-cluster-state existing`,
    );
  }
  const { assumeStopped = [] } = options;
  const probed = others.filter(
    ({ name, ID }) => !assumeStopped.some((nameOrId) => [name, ID.toString(16)].includes(nameOrId)),
  );
  const problems = await Promise.all(
    probed.flatMap((other) => other.peerURLs.map((url) => checkMemberStopped(other, url))),
  );
  const found = problems.filter((problem) => problem !== undefined);
  if (found.length === 0) return;
  throw conversionError(
    `--force-new-cluster: ${found.join('; ')}. A running member would diverge from the new cluster, so stop all members of the old cluster first. If you have verified that a member is stopped, run roster convert with --assume-stopped NAME`,
  );
}

/** Only a refused connection proves that a member is stopped. A plain TCP probe needs no peer certificate. */
async function checkMemberStopped(member: Member, url: string): Promise<string | undefined> {
  const result = await probe(url);
  if (result === 'ECONNREFUSED') return undefined;
  const label = `member ${formatMemberName(member)} at ${url}`;
  return result === 'connected' ? `${label} is still running` : `cannot check whether ${label} is stopped (${result})`;
}

function probe(url: string): Promise<string> {
  if (!/^https?:/.test(url) || !URL.canParse(url)) return Promise.resolve('not a TCP address');
  const { protocol, hostname, port } = new URL(url);
  return new Promise((resolve) => {
    const socket = connect({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: port === '' ? (protocol === 'https:' ? 443 : 80) : Number(port),
      timeout: CONNECT_TIMEOUT_MS,
    });
    const finish = (result: string) => {
      socket.destroy();
      resolve(result);
    };
    socket.once('connect', () => finish('connected'));
    socket.once('timeout', () => finish('timeout'));
    socket.once('error', (error) => {
      // A hostname with several addresses produces one error per address.
      const codes = (error instanceof AggregateError ? error.errors : [error]).map(getErrorCode);
      finish(codes.find((code) => code !== 'ECONNREFUSED') ?? 'ECONNREFUSED');
    });
  });
}

function formatMemberName({ name, ID }: Member): string {
  return name === '' ? ID.toString(16) : name;
}
