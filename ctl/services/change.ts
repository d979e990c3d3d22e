/** Drains, resumes or reweights instances, and waits until the change has taken effect. */
import { groupBy } from '../../model/fleet/group.ts';
import type { InstanceStatus } from '../../model/fleet/instance-status.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { type Instance, readWeightAttribute } from '../../model/services/instance.ts';
import type { Override } from '../../model/services/override.ts';
import { CommandError, type Context } from '../context.ts';
import { printText } from '../output/columns.ts';
import type { PrefixFlags, Scope, View } from './read-fleet.ts';
import {
  filesJson,
  instanceRecords,
  judgeFiles,
  listRenderedFiles,
  type RenderedFile,
  summarizeFiles,
} from './rendered-files.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from './wait-until.ts';
import { listNames } from './wording.ts';
import { writeOverrides } from './write-overrides.ts';

/** With more services, one watch on all of them is cheaper. */
const WATCHED_SERVICES_MAX = 32;

export interface ChangeFlags extends PrefixFlags {
  /** Also wait for the renderers. */
  readonly wait?: boolean;
  readonly timeout?: number;
}

export interface Change {
  readonly override: Override;
  /** Whether a record of the instance shows that its agent has applied the override. */
  readonly isApplied: (instance: Instance, layout: string) => boolean;
  readonly describe: (ids: string) => string;
}

export const DRAIN: Change = {
  override: { state: 'draining' },
  isApplied: (instance) => !isUsable(instance),
  describe: (ids) => `Draining ${ids}.`,
};

export const MAINTENANCE: Change = {
  ...DRAIN,
  override: { state: 'maintenance' },
  describe: (ids) => `Started maintenance of ${ids}.`,
};

export const RESUME: Change = {
  override: { state: undefined },
  isApplied: ({ state }) => state !== 'draining' && state !== 'maintenance',
  describe: (ids) => `Resumed ${ids}.`,
};

/** Undefined restores the weight of the service definition, which only the agent knows. */
export const changeWeight = (weight: number | undefined): Change => ({
  override: { weight },
  isApplied: ({ attrs }, layout) => weight === undefined || layout !== 'json' || readWeightAttribute(attrs) === weight,
  describe: (ids) =>
    weight === undefined ? `Removed the weight override of ${ids}.` : `Set the weight of ${ids} to ${weight}.`,
});

/** Writes the overrides of `targets`, and waits for `awaited`. */
export async function applyChange(
  context: Context,
  targets: readonly InstanceStatus[],
  change: Change,
  flags: ChangeFlags,
  awaited = targets,
): Promise<void> {
  await writeOverrides(context, targets, change.override);
  const files = await confirm(context, awaited, change, flags).catch((error: unknown) => {
    if (error instanceof CommandError)
      error.hint = 'the override is saved; "rosterctl service explain" shows its effect';
    throw error;
  });
  if (context.globals.format === 'json') {
    const instances = targets.map(({ name, id, node, override }) => ({
      service: name,
      id,
      node,
      override: { ...override, ...change.override },
    }));
    context.print(JSON.stringify({ instances, files: filesJson(files) }));
    return;
  }
  const removed = flags.wait ? ` Removed from ${summarizeFiles(files)}.` : '';
  printText(context, change.describe(listNames(targets.map(({ id }) => id)) || 'no additional instances') + removed);
}

function confirm(
  context: Context,
  targets: readonly InstanceStatus[],
  change: Change,
  flags: ChangeFlags,
): Promise<readonly RenderedFile[]> {
  const byService = [...groupBy(targets, ({ name }) => name)].map(([name, all]) => ({
    name,
    ids: all.map(({ id }) => id),
  }));
  const names = byService.map(({ name }) => name);
  const scope: Scope = {
    prefix: flags.prefix,
    services: names.length > WATCHED_SERVICES_MAX ? undefined : names,
    required: flags.wait ? ['instances', 'files', 'nodes'] : ['instances'],
  };
  const timeoutMs = flags.timeout ?? (flags.wait ? WAIT_TIMEOUT_MS : context.globals.commandTimeoutMs);
  return waitUntil(context, scope, timeoutMs, (view) => {
    const unchanged = byService.flatMap(({ name, ids }) => findUnchanged(view, name, new Set(ids), change));
    const pending = unchanged.length === 0 ? undefined : `no agent has applied the change to ${listNames(unchanged)}`;
    if (flags.wait)
      return judgeFiles(
        byService.flatMap(({ name, ids }) => listRenderedFiles(view, name, ids)),
        names,
        pending,
      );
    return pending === undefined ? { state: 'done', result: [] } : { state: 'pending', reason: pending };
  });
}

function findUnchanged(view: View, service: string, ids: ReadonlySet<string>, { isApplied }: Change): string[] {
  const records = instanceRecords(view, service).filter(
    ({ instance, layout }) => ids.has(instance.id) && !isApplied(instance, layout),
  );
  return [...new Set(records.map(({ instance }) => instance.id))];
}
