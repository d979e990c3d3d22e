/** Measures how long nodes have been unreachable, which can only be inferred from the leases on their records. */
import { RosterError } from '../../../core/errors.ts';
import { computeMinUnreachableSeconds, NODE_RECORD_TTL_SECONDS } from '../../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import type { Context } from '../../context/context.ts';
import { formatAge, formatQuantity } from './format.ts';

const PARALLEL_CALLS_MAX = 32;

/** Returns a lower bound in seconds for each node. The value is missing or 0 if no bound can be established. */
export async function measureUnreachableSeconds(
  context: Context,
  nodes: readonly NodeStatus[],
): Promise<Map<string, number>> {
  const queue = nodes.flatMap(({ name, processes }) =>
    processes.flatMap(({ state, lease }) => (state === 'unreachable' ? { name, lease: BigInt(lease) } : [])),
  );
  const seconds = new Map<string, number>();
  const work = async (): Promise<void> => {
    for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
      try {
        const { TTL, grantedTTL } = await context.client.leaseTimeToLive(next.lease, context.call);
        if (grantedTTL !== NODE_RECORD_TTL_SECONDS) continue;
        seconds.set(next.name, Math.max(seconds.get(next.name) ?? 0, computeMinUnreachableSeconds(TTL)));
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
        // Stop early: the remaining calls would fail too, and the list is still useful without durations.
        queue.length = 0;
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_CALLS_MAX }, work));
  return seconds;
}

/** Formats a status such as `unreachable for at least 12m (had 15 instances)`. */
export function describeUnreachable({ processes, hadInstances }: NodeStatus, seconds = 0): string {
  const unreachable = processes.filter(({ state }) => state === 'unreachable');
  const subject =
    unreachable.length === processes.length ? '' : `${unreachable.length} of ${processes.length} processes `;
  const time = seconds > 0 ? ` for at least ${formatAge(seconds)}` : '';
  const instanceNote = hadInstances > 0 ? ` (had ${formatQuantity(hadInstances, 'instance')})` : '';
  return `${subject}unreachable${time}${instanceNote}`;
}
