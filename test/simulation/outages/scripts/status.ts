/** Shows what `config status` says about each instance, next to what the instance really does. */
import { type Instance, PREFIX } from '../rollouts/instance.ts';
import { runConfigCommand } from './rosterctl.ts';
import type { World } from './world.ts';

interface Status {
  readonly release: number;
  readonly canary?: number;
  readonly pause?: object;
  readonly instances: readonly { readonly name: string; readonly state: string }[];
  readonly rollouts?: readonly {
    readonly state: string;
    readonly halts: readonly { readonly instance: string; readonly pause?: object }[];
    readonly blocked?: object;
  }[];
}

export async function describeStatus({ instances, trace }: World): Promise<string[]> {
  const { stdout, error } = await runConfigCommand(['status', PREFIX], 'json');
  if (error !== undefined) return [`status fails: ${error}`];
  const status: Status = JSON.parse(stdout[0]!);
  const lines = instances.flatMap((instance) => {
    const states = status.instances.flatMap(({ name, state }) => (name === instance.name ? state : []));
    if (states.length === 0 && !instance.isEnabled && instance.value === undefined) return [];
    const crashing = instance.isEnabled ? trace.findCrashLoop(instance) : undefined;
    const truth = crashing === undefined ? describeApplication(instance) : `keeps crashing with ${crashing}`;
    return `  ${instance.name} ${states.join(' and ') || 'unlisted'} (${truth})`;
  });
  const canary = status.canary === undefined ? '' : `, canary ${status.canary}`;
  return [`status: release ${status.release}${canary}, ${describeGroups(status)}`, ...lines];
}

function describeGroups({ pause, rollouts = [] }: Status): string {
  const failed = rollouts.flatMap(({ halts }) => halts.flatMap((halt) => (halt.pause ? [] : halt.instance)));
  const facts = [
    ...(failed.length > 0 ? [`halted by ${failed.join(', ')}`] : []),
    ...(pause === undefined ? [] : ['paused']),
    ...(rollouts.some(({ blocked }) => blocked !== undefined) ? ['blocked'] : []),
  ];
  return facts.join(', ') || (rollouts.some(({ state }) => state === 'in-progress') ? 'in progress' : 'idle');
}

function describeApplication({ value, servingSinceMs }: Instance): string {
  if (value === undefined) return 'down';
  return servingSinceMs === undefined ? `not serving, on ${value}` : `serves ${value}`;
}
