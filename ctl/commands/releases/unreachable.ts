/** Finds the instances that a configuration's reports omit, because they have lost the store and stopped reporting. */
import type { InstanceState } from '../../../model/fleet/instance-status.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList } from '../services/format.ts';
import { readFleet } from '../services/read-fleet.ts';

/** Instance IDs. Held instances still receive traffic, and expired ones do not. */
export type UnreachableInstances = Readonly<Record<'held' | 'expired', readonly string[]>>;

export async function readUnreachable(
  context: Context,
  subscribers: readonly Subscriber[],
  groups: readonly GroupProgress[],
): Promise<UnreachableInstances> {
  const names = new Set([
    ...subscribers.flatMap(({ reporters }) => reporters.flatMap(({ service }) => service ?? [])),
    // If no instance reports, only the group's name identifies the service.
    ...groups.flatMap(({ group, members }) => (members.length > 0 || group.includes('/') ? [] : group)),
  ]);
  if (names.size === 0) return { held: [], expired: [] };
  const { services } = await readFleet(context, {
    services: [...names],
    required: [],
    optional: ['instances', 'failures', 'markers', 'nodes'],
  });
  const reporting = new Set(subscribers.map(({ name }) => name));
  const silent = services.flatMap(({ instances }) => instances).filter(({ id }) => !reporting.has(id));
  const select = (state: InstanceState): string[] => silent.filter((each) => each.state === state).map(({ id }) => id);
  return { held: select('held'), expired: select('expired') };
}

export function warnHeld(context: Context, held: readonly string[]): void {
  if (held.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(held));
  context.warnOnce(`Warning: these held instances receive traffic, but cannot receive changes:\n  ${names}`);
}

export function warnLost(context: Context, lost: readonly string[]): void {
  if (lost.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(lost));
  context.warn(`Warning: these instances stopped reporting, and may run the previous values:\n  ${names}`);
}
