/** Network partitions that silently drop packets. */
import { partition } from '../platform/network.ts';
import { API_SERVER_HOST } from '../system/kubernetes.ts';
import { LEADER_HOST } from '../system/leader.ts';
import { STORE_HOST } from '../system/store.ts';
import type { Fault, FaultContext } from './context.ts';

const LEADER = { name: 'leader', ip: LEADER_HOST };

const PEERS = { 'the store': STORE_HOST, 'the API server': API_SERVER_HOST, 'all hosts': undefined };

export async function cutOff(
  context: FaultContext,
  nodes: readonly (typeof LEADER)[],
  from: keyof typeof PEERS,
  wait = () => context.wait(),
): Promise<void> {
  const ips = new Set(nodes.map(({ ip }) => ip));
  const names = nodes.map(({ name }) => name).join(', ');
  const heal = partition((a, b) => ips.has(a) && b === (PEERS[from] ?? b));
  context.note(`partition ${names} from ${from}`);
  await wait();
  heal();
  context.note(`heal the partition of ${names} from ${from}`);
}

export const NETWORK_FAULTS = {
  /** All hosts are partitioned from the store within seconds of each other and reconnect one at a time. */
  async partitionEachHost(context) {
    const partitions = context.fleet.hosts.map(async (host) => {
      await context.wait([1, 3_000]);
      await cutOff(context, [host], 'the store', () => context.wait([18_000, 30_000]));
    });
    await Promise.all(partitions);
  },

  partitionHosts: (context) =>
    cutOff(context, context.pickSome([...context.fleet.hosts, context.fleet.spareHost, LEADER]), 'the store'),
  partitionReaders: (context) => cutOff(context, context.pickSome(context.fleet.readers), 'the store'),
  partitionStore: (context) => cutOff(context, [{ name: 'the store', ip: STORE_HOST }], 'all hosts'),
  isolateNode: (context) =>
    cutOff(context, [context.pick([...context.fleet.hosts, ...context.fleet.readers])], 'all hosts'),
} satisfies Record<string, Fault>;
