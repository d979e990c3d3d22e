/** Drains, resumes or reweights instances, and waits until the change has taken effect. */

import { shell } from '../../../core/util/shell-words.ts';
import { groupBy } from '../../../model/grouping.ts';
import { isOutOfService, isUsable } from '../../../model/services/catalog.ts';
import { formatAddressKey } from '../../../model/services/hold-marker.ts';
import {
  formatEndpoint,
  type Instance,
  type InstanceName,
  parseWeightAttribute,
} from '../../../model/services/instance.ts';
import {
  CONTAINER_DRAIN_EDIT,
  createNodeDrainEdit,
  createNodeResumeEdit,
  DRAIN_EDIT,
  type Edit,
  MAINTENANCE_EDIT,
  type OverrideResult,
  RESUME_EDIT,
  staysOutOfService,
  type TargetInstance,
} from '../../../model/services/override-plan.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { waitForOpenRequests } from './open-requests.ts';
import { formatNameList, quote } from './format.ts';
import type { FleetReadScope, FleetView } from './read-fleet.ts';
import { checkRemaining, type RemainingFlags } from './remaining.ts';
import {
  describeAppliedFiles,
  evaluateFiles,
  filesToJson,
  listInstanceRecords,
  listRenderedFiles,
  type RenderedFileStatus,
  summarizeFiles,
} from './rendered-files.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from './wait-until.ts';
import { writeOverrides } from './write-overrides.ts';

/** Above this many services, a single watch on all services is cheaper. */
const WATCHED_SERVICES_MAX = 32;

export interface ChangeFlags extends RemainingFlags {
  /** Also wait for the renderers. */
  readonly wait?: boolean;
  readonly allowUnconfirmed?: boolean;
  readonly timeout?: number;
}

export interface OverrideChange {
  readonly edit: Edit;
  /** Throws if the command could not do what its name says. Called only if nothing was changed. */
  readonly rejectUnchanged?: (written: readonly OverrideResult[]) => void;
  readonly stopsTraffic?: boolean;
  /** Whether an instance record shows that the agent has applied the override. */
  readonly isApplied: (instance: Instance, layout: string) => boolean;
  /** Whether the change applies to the instance, even if it leaves the instance unchanged. */
  readonly affects: (written: OverrideResult) => boolean;
  /** Whether the instance stays out of service because of an earlier override, which the output mentions. */
  readonly remainsOutOfService?: (written: OverrideResult) => boolean;
  readonly describe: (ids: string) => string;
  /** Appended to the error message if no agent applies the change. */
  readonly timeoutHint?: string;
}

export const AGENT_MAINTENANCE_HINT = 'end it on that node, for example with "consul maint -disable [-service ID]"';

export function createDrainedNodeError(node: string): CommandError {
  const error = new CommandError(`cannot resume: node ${quote(node)} is drained`);
  error.hint = `run: ${shell`rosterctl node resume ${[node]}`}`;
  return error;
}

export const DRAIN_CHANGE: OverrideChange = {
  edit: DRAIN_EDIT,
  stopsTraffic: true,
  // Being unhealthy is not enough, because a template that fails open still lists unhealthy instances.
  isApplied: isOutOfService,
  affects: ({ after }) => after.state === 'draining',
  remainsOutOfService: ({ after }) => after.state === 'maintenance',
  describe: (ids) => `Draining ${ids}.`,
};

export const CONTAINER_DRAIN_CHANGE: OverrideChange = { ...DRAIN_CHANGE, edit: CONTAINER_DRAIN_EDIT };

export const MAINTENANCE_CHANGE: OverrideChange = {
  edit: MAINTENANCE_EDIT,
  stopsTraffic: true,
  isApplied: isOutOfService,
  affects: () => true,
  describe: (ids) => `Started maintenance of ${ids}.`,
};

export const RESUME_CHANGE: OverrideChange = {
  edit: RESUME_EDIT,
  isApplied: (instance) => !isOutOfService(instance),
  affects: (written) => written.before.state !== undefined && !staysOutOfService(written),
  remainsOutOfService: staysOutOfService,
  rejectUnchanged(written) {
    const node = written.find(({ drainedNode }) => drainedNode !== undefined)?.drainedNode;
    if (node !== undefined) throw createDrainedNodeError(node);
  },
  describe: (ids) => `Resumed ${ids}.`,
  timeoutHint: `; if the maintenance was started through the agent's API, ${AGENT_MAINTENANCE_HINT}`,
};

export const createNodeDrainChange = (node: string): OverrideChange => ({
  ...DRAIN_CHANGE,
  edit: createNodeDrainEdit(node),
});

export const createNodeResumeChange = (node: string): OverrideChange => ({
  ...RESUME_CHANGE,
  edit: createNodeResumeEdit(node),
  // An instance that started during the drain has no override.
  affects: (written) => !staysOutOfService(written),
});

/** Passing undefined restores the weight from the service definition, which only the agent knows. */
export const createWeightChange = (weight: number | undefined): OverrideChange => ({
  edit: { weight },
  stopsTraffic: weight === 0,
  isApplied: ({ attrs }, layout) => weight === undefined || layout !== 'json' || parseWeightAttribute(attrs) === weight,
  affects: () => true,
  describe: (ids) =>
    weight === undefined ? `Removed the weight override of ${ids}.` : `Set the weight of ${ids} to ${weight}.`,
});

/** Writes overrides for `targets` and waits for them to take effect. */
export async function commitChange(
  context: Context,
  targets: readonly TargetInstance[],
  change: OverrideChange,
  flags: ChangeFlags,
): Promise<Outcome & { written: readonly OverrideResult[] }> {
  const guard = change.stopsTraffic ? () => checkRemaining(context, targets, flags) : undefined;
  const written = await writeOverrides(context, targets, change.edit, guard);
  if (!written.some(({ isChanged }) => isChanged)) change.rejectUnchanged?.(written);
  const affected = written.filter(change.affects);
  // Instances that were already in maintenance may still appear in a rendered file.
  const outcome = await waitUntilApplied(context, flags.wait ? written : affected, change, flags).catch(
    (error: unknown) => {
      if (error instanceof CommandError)
        error.hint = 'the override is saved; "rosterctl service explain" shows its effect';
      throw error;
    },
  );
  return { ...outcome, written };
}

/** Like {@link commitChange}, but also prints the result. */
export async function applyChange(
  context: Context,
  targets: readonly TargetInstance[],
  change: OverrideChange,
  flags: ChangeFlags,
): Promise<void> {
  const { written, files, duplicates } = await commitChange(context, targets, change, flags);
  const affected = written.filter(change.affects);
  for (const [address, others] of groupBy(duplicates, formatEndpoint)) {
    const ids = formatNameList([...new Set(others.map(({ id }) => id))]);
    context.warn(`Warning: ${sanitizeForTerminal(address)} may still receive traffic: it is also registered as ${ids}`);
  }
  const stillListing = files.filter(({ unusable }) => unusable !== undefined || duplicates.length > 0);
  for (const { path, node, unusable } of stillListing) {
    if (unusable === undefined) continue;
    const file = sanitizeForTerminal(`${path} on ${node}`);
    context.warn(
      `Warning: ${file} may still send traffic to ${formatNameList(unusable)}: its template selects drained instances`,
    );
  }
  if (context.globals.format === 'json') {
    const instances = written.map(({ name, id, after }, at) => ({
      service: name,
      id,
      node: targets[at]!.node,
      override: after,
    }));
    context.print(JSON.stringify({ instances, files: filesToJson(files) }));
    return;
  }
  const removed = files.filter((file) => !stillListing.includes(file));
  const sentences = [
    affected.length > 0 && change.describe(formatNameList(affected.map(({ id }) => id))),
    ...[
      ...groupBy(
        written.filter((each) => change.remainsOutOfService?.(each)),
        describeRemainingOverride,
      ),
    ].map(([state, kept]) => `Still ${state}: ${formatNameList(kept.map(({ id }) => id))}.`),
    ...describeAppliedFiles('Removed from', removed),
    ...describeAppliedFiles('Applied to', stillListing),
  ];
  printText(context, sentences.filter(Boolean).join(' ') || 'No selected instance is drained or in maintenance.');
}

function describeRemainingOverride({ after, drainedNode }: OverrideResult): string {
  if (after.state === 'maintenance') return 'in maintenance';
  return drainedNode === undefined ? 'drained by "service drain"' : 'drained by "node drain"';
}

interface Outcome {
  readonly files: readonly RenderedFileStatus[];
  /** Healthy instances of the same service that share an address with an instance taken out of service. */
  readonly duplicates: readonly Instance[];
}

export async function waitUntilApplied(
  context: Context,
  targets: readonly InstanceName[],
  change: OverrideChange,
  flags: ChangeFlags,
): Promise<Outcome> {
  if (targets.length === 0) return { files: [], duplicates: [] };
  const byService = [...groupBy(targets, ({ name }) => name)].map(([name, instances]) => ({
    name,
    ids: instances.map(({ id }) => id),
  }));
  const names = byService.map(({ name }) => name);
  const scope: FleetReadScope = {
    prefix: flags.prefix,
    services: names.length > WATCHED_SERVICES_MAX ? undefined : names,
    required: flags.wait ? ['instances', 'files', 'nodes'] : ['instances'],
  };
  const timeoutMs = flags.timeout ?? (flags.wait ? WAIT_TIMEOUT_MS : context.globals.commandTimeoutMs);
  const deadline = flags.timeout === undefined ? undefined : { timeoutMs, atMs: performance.now() + timeoutMs };
  let duplicates: Instance[] = [];
  const files = await waitUntil(context, scope, timeoutMs, (view) => {
    duplicates = byService.flatMap(({ name, ids }) => findDuplicates(view, name, new Set(ids)));
    const unchanged = byService.flatMap(({ name, ids }) => findUnchangedInstances(view, name, new Set(ids), change));
    const pending =
      unchanged.length === 0
        ? undefined
        : `no agent has applied the change to ${formatNameList(unchanged)}${change.timeoutHint ?? ''}`;
    if (flags.wait)
      return evaluateFiles(
        byService.flatMap(({ name, ids }) => listRenderedFiles(view, name, ids)),
        names,
        pending,
      );
    return pending === undefined ? { state: 'done', result: [] } : { state: 'pending', reason: pending };
  });
  const unverified = flags.allowUnconfirmed ? [] : files.filter(({ isUnverified }) => isUnverified);
  if (unverified.length > 0)
    throw new CommandError(
      `reload sent, not confirmed: ${sanitizeForTerminal(summarizeFiles(unverified))}\n` +
        '  Set confirm_reload or probe_cmd in the resource, or add --allow-unconfirmed.',
    );
  if (flags.wait && change.stopsTraffic) await waitForOpenRequests(context, scope, targets, deadline);
  return { files, duplicates };
}

function findDuplicates(view: FleetView, service: string, ids: ReadonlySet<string>): Instance[] {
  const instances = listInstanceRecords(view, service).map(({ instance }) => instance);
  const outOfService = instances.filter((each) => ids.has(each.id) && isOutOfService(each));
  const addresses = new Set(outOfService.map(formatAddressKey));
  return instances.filter((each) => !ids.has(each.id) && isUsable(each) && addresses.has(formatAddressKey(each)));
}

function findUnchangedInstances(
  view: FleetView,
  service: string,
  ids: ReadonlySet<string>,
  { isApplied }: OverrideChange,
): string[] {
  const records = listInstanceRecords(view, service).filter(
    ({ instance, layout }) => ids.has(instance.id) && !isApplied(instance, layout),
  );
  return [...new Set(records.map(({ instance }) => instance.id))];
}
