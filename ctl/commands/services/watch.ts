/** The `service watch` command: prints a service's instances, then each change and its reason. */
import { formatState, type InstanceStatus, STATE_LABELS } from '../../../model/fleet/instance-status.ts';
import type { Context } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { formatShortTime } from '../../output/time.ts';
import { isJson, quote } from './format.ts';
import { type FleetView, type PrefixFlags, readFleet } from './read-fleet.ts';
import { buildServiceScope, instanceToJson } from './show.ts';
import { watchFleet } from './watch-fleet.ts';

export async function watchService(context: Context, name: string, flags: PrefixFlags): Promise<void> {
  const json = isJson(context);
  const scope = buildServiceScope(name, flags);
  const print = (fields: object, line: string): void => {
    const time = new Date();
    if (json) context.print(JSON.stringify({ time, service: name, ...fields }));
    else printText(context, `${formatShortTime(time, time)}  ${line}`);
  };
  let known = new Map<string, InstanceStatus>();
  /** IDs of listed instances that have had a hold marker. If such an instance expires, its marker keeps it listed. */
  const marked = new Set<string>();
  const printChanges = (view: FleetView): void => {
    const current = new Map(view.services[0]?.instances.map((instance) => [instance.id, instance]));
    for (const [id, instance] of current) {
      const before = known.get(id);
      if (before === undefined || describeInstance(before) !== describeInstance(instance))
        print(instanceToJson(instance), describeInstance(instance));
    }
    for (const [id, before] of known) {
      if (current.has(id)) continue;
      const wasMarked = marked.delete(id);
      const isMarked = view.records.some((part) => part.kind === 'marker' && part.id === id);
      const detail = isMarked ? 'expired' : explainRemoval(before, wasMarked);
      print(
        { ...instanceToJson(before), state: 'removed', inUse: false, since: undefined, detail },
        `${id}  removed: ${detail}`,
      );
    }
    for (const part of view.records) if (part.kind === 'marker') marked.add(part.id);
    known = current;
  };
  context.stopWhenOutputCloses();
  const first = await readFleet(context, scope);
  if (!first.services[0]?.total) context.warn(`Warning: service ${quote(name)} has no instances yet`);
  printChanges(first);
  for await (const view of watchFleet(context, scope, first.prefixes, context.io.signal)) printChanges(view);
}

function describeInstance(status: InstanceStatus): string {
  const { id, address, weight, tags, detail } = status;
  const facts = [id, address, weight !== undefined && `weight ${weight}`, tags.join(','), formatState(status)];
  return facts.filter(Boolean).join('  ') + (detail === '' ? '' : `: ${detail}`);
}

function explainRemoval({ state, keys, override, lease }: InstanceStatus, wasMarked: boolean): string {
  if (state === 'expired' || state === 'held') return 'forgotten after it expired';
  if (keys.length === 0 && override.state !== undefined) return 'its override was deleted';
  if (keys.length > 0 && lease === '0') return 'its key was deleted';
  // Only healthy instances have hold markers.
  if (state === 'up' && wasMarked) return 'deregistered';
  return `deregistered or expired while ${state === 'maintenance' ? 'in ' : ''}${STATE_LABELS[state]}`;
}
