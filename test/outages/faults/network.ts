/** Silent partitions. */
import { partition } from '../platform/network.ts';
import { LEADER_HOST } from '../system/leader.ts';
import { STORE_HOST } from '../system/store.ts';
import type { Fault, FaultContext } from './context.ts';

const LEADER = { name: 'leader', ip: LEADER_HOST };

async function cutOff(context: FaultContext, nodes: readonly (typeof LEADER)[], from: 'the store' | 'all hosts') {
  const ips = new Set(nodes.map(({ ip }) => ip));
  const names = nodes.map(({ name }) => name).join(', ');
  const heal = partition((a, b) => ips.has(a) && (from === 'all hosts' || b === STORE_HOST));
  context.note(`partition ${names} from ${from}`);
  await context.wait();
  heal();
  context.note(`heal the partition of ${names} from ${from}`);
}

export const NETWORK_FAULTS = {
  partitionHosts: (context) => cutOff(context, context.pickSome([...context.fleet.hosts, LEADER]), 'the store'),
  partitionReaders: (context) => cutOff(context, context.pickSome(context.fleet.readers), 'the store'),
  partitionStore: (context) => cutOff(context, [{ name: 'the store', ip: STORE_HOST }], 'all hosts'),
  isolateNode: (context) =>
    cutOff(context, [context.pick([...context.fleet.hosts, ...context.fleet.readers])], 'all hosts'),
} satisfies Record<string, Fault>;
