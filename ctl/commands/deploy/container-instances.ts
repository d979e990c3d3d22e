/** Finds and drains the instances of containers. They are matched by ID, because Compose uses the same names on every host. */
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { DRAINS_PREFIX, parseDrainedContainer } from '../../../model/services/drain-record.ts';
import { RESUME_EDIT, type TargetInstance } from '../../../model/services/override-plan.ts';
import { ignoreDenial } from '../../../client/kv/denial.ts';
import type { Context } from '../../context/context.ts';
import { readRecords } from '../../queries/read-records.ts';
import { type FleetReadScope, type FleetView, readFleet } from '../services/read-fleet.ts';
import { writeOverrides } from '../services/write-overrides.ts';
import type { ComposeContainer } from './compose-service.ts';

export const ALL_SERVICES: FleetReadScope = {
  required: ['instances'],
  optional: ['failures', 'overrides'],
  isQuiet: true,
};

export function selectContainerInstances(view: FleetView, containers: readonly ComposeContainer[]): InstanceStatus[] {
  const ids = new Set(containers.map(({ id }) => id));
  return view.services.flatMap(({ instances }) =>
    instances.filter(({ instance }) => ids.has(instance?.container ?? '')),
  );
}

export const readInstances = async (
  context: Context,
  containers: readonly ComposeContainer[],
): Promise<InstanceStatus[]> => selectContainerInstances(await readFleet(context, ALL_SERVICES), containers);

export const listServiceNames = (instances: readonly InstanceStatus[]): string[] =>
  [...new Set(instances.map(({ name }) => name))].sort();

/** Removes the drains that are limited to these stopped containers, which would otherwise stay listed. */
export async function removeDrains(
  context: Context,
  services: readonly string[],
  containers: readonly ComposeContainer[],
): Promise<void> {
  const ids = new Set<string | undefined>(containers.map(({ id }) => id));
  for (const name of ids.size === 0 ? [] : services) {
    const prefix = `${DRAINS_PREFIX}${name}/`;
    const select = (key: string, text: string): TargetInstance[] =>
      ids.has(parseDrainedContainer(text)) ? [{ name, id: key.slice(prefix.length), node: undefined }] : [];
    const targets = (await readRecords(context, prefix, select).catch(ignoreDenial))?.flat() ?? [];
    if (targets.length > 0) await writeOverrides(context, targets, RESUME_EDIT);
  }
}
