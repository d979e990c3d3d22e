/** Defines the `service` subcommands and their flags. */

import type { Command } from 'commander';
import { formatDuration } from '../../../lib/flags/duration.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { hasOnlyZeroWeights, type ServiceStatus } from '../../../model/fleet/service-status.ts';
import { isFormerId } from '../../../model/services/former-id.ts';
import { readNodeFromId } from '../../../model/services/instance.ts';
import { OVERRIDE_WEIGHT_MAX } from '../../../model/services/override.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import {
  AGENT_MAINTENANCE_HINT,
  applyChange,
  type ChangeFlags,
  CONTAINER_DRAIN_CHANGE,
  createWeightChange,
  DRAIN_CHANGE,
  MAINTENANCE_CHANGE,
  type OverrideChange,
  RESUME_CHANGE,
} from './change.ts';
import { analyzeCommand } from './canary.ts';
import { explainService } from './explain.ts';
import {
  addSubcommand,
  addWaitFlags,
  forceOption,
  LAST_INSTANCE_HELP,
  minRemainingOption,
  parseCount,
  RENDERED_HELP,
  UNCONFIRMED_HELP,
} from './flags.ts';
import { forgetService } from './forget.ts';
import { formatNameList, isJson, quote } from './format.ts';
import type { PrefixFlags } from './read-fleet.ts';
import { warnIfLastServing } from './remaining.ts';
import { type SelectFlags, selectForResume, selectInstances } from './select.ts';
import { getService, listServices, type ShowFlags } from './show.ts';
import { type ServiceWaitFlags, waitForService } from './wait.ts';
import { createTimeoutOption, WAIT_TIMEOUT_MS } from './wait-until.ts';
import { watchService } from './watch.ts';

type Flags = SelectFlags & ChangeFlags;

const UNKNOWN_SERVICE_HELP = 'Exits with code 1 if the service is unknown, and 0 whatever its health.';
const CONTAINER_DRAIN_HELP =
  'A drain by ID also ends when a new container takes the instance ID, but not when\nthe same container restarts. Drains with --keep, with --all, or with --node and\nno ID outlast containers.';
const ID_HELP =
  'An ID is an instance ID, or a container name or ID as "docker ps" prints it.\nIf several nodes have a container of that name, add --node.';
const TAG_HELP = 'include only the instances with this tag';
const formatExample = (line: string): string => `\n\nExample:\n  $ rosterctl service ${line}`;

export function addServiceCommand(program: Command, context: Context): void {
  const service = program.command('service').description('Lists, drains and waits for the instances of services');
  addSubcommand(service, 'list', 'Lists services with their health', 'Exits with code 0 whatever their health.')
    .option('--tag <tag>', TAG_HELP)
    .action((flags: ShowFlags) => listServices(context, flags));
  addSubcommand(
    service,
    'get <name>',
    'Shows the instances and routes of a service',
    `SINCE is a lower bound. On etcd, it is known only for unhealthy and held\ninstances.\n${UNKNOWN_SERVICE_HELP}`,
  )
    .option('--tag <tag>', TAG_HELP)
    .action((name: string, flags: ShowFlags) => getService(context, name, flags));
  addSubcommand(
    service,
    'watch <name>',
    'Prints each change of an instance, with the reason',
    'Runs until it is interrupted, and then exits with code 5.',
  ).action((name: string, flags: PrefixFlags) => watchService(context, name, flags));
  addChangeCommands(service, context);
  addSubcommand(
    service,
    'wait <name> [id...]',
    'Waits until a service and any given instances are healthy',
    `${ID_HELP}\nExits with code 1 on timeout.\n${RENDERED_HELP}${formatExample('wait web --healthy 3 --rendered --timeout 2m')}`,
  )
    .option('--healthy <count>', 'minimum number of healthy instances', parseCount, 1)
    .option('--node <node>', 'consider only the instances of this node or Kubernetes cluster')
    .option('--rendered', 'also wait until every renderer has applied the current instances')
    .addOption(createTimeoutOption())
    .action((name: string, ids: string[], flags: ServiceWaitFlags) => waitForService(context, name, ids, flags));
  service
    .command('canary <name> <command...>')
    .usage('[options] <name> -- <command...>')
    .description('Runs a command that starts new instances, and judges them by real requests')
    .addOption(
      createTimeoutOption(`how long they may take to become healthy (default: ${formatDuration(WAIT_TIMEOUT_MS)})`),
    )
    .addHelpText(
      'after',
      `\nIf the new instances are clearly worse than the others, stops the command,\ndrains them and exits with code 1.${formatExample('canary web -- systemctl restart web@1')}`,
    )
    .action((name: string, command: [string, ...string[]], { timeout }: { timeout?: number }) =>
      analyzeCommand(context, name, command, timeout),
    );
  addSubcommand(
    service,
    'explain <name> [id]',
    'Explains why instances are or are not in use: checks, overrides, holds and files',
    `The ID is an instance ID, or a container name or ID.\n${UNKNOWN_SERVICE_HELP}`,
  ).action((name: string, id: string | undefined, flags: PrefixFlags) => explainService(context, name, id, flags));
  service
    .command('forget <name> [id]')
    .description('Releases held instances in every reader, and forgets crashes')
    .addHelpText(
      'after',
      `\nAffects only instances that have expired or crashed. Exits with code 1 if the\ngiven ID is not one of them.${formatExample('forget web')}`,
    )
    .action((name: string, id: string | undefined) => forgetService(context, name, id));
}

function addChangeCommands(service: Command, context: Context): void {
  const add = (usage: string, description: string, help: string): Command =>
    addSubcommand(service, usage, description, `${ID_HELP}\n${UNCONFIRMED_HELP}${help}`)
      .option('--node <node>', 'select the instances of this node or Kubernetes cluster')
      .option('--all', 'select all instances');
  const run = (change: OverrideChange) => async (name: string, ids: string[], flags: Flags) => {
    isJson(context);
    const { service, targets } = await selectInstances(context, name, ids, flags);
    const { edit } = change;
    const weight = 'weight' in edit ? edit.weight : undefined;
    if (weight !== undefined) warnIfUnweighted(context, targets);
    if (weight !== undefined && flags.force && !flags.minRemaining && leavesOnlyZeroWeights(service, targets, weight))
      context.warn(`Warning: all weights of ${quote(service.name)} will be 0, so it will receive no traffic`);
    // Maintenance is a deliberate outage, so it needs no --force.
    const isMaintenance = change === MAINTENANCE_CHANGE;
    if (isMaintenance && !flags.minRemaining) warnIfLastServing(context, service, targets);
    await applyChange(context, targets, change, isMaintenance ? { ...flags, force: true } : flags);
  };
  const drain = (name: string, ids: string[], flags: Flags & { readonly keep?: boolean }) =>
    run(ids.length > 0 && !flags.keep ? CONTAINER_DRAIN_CHANGE : DRAIN_CHANGE)(name, ids, flags);
  const resume = async (name: string, ids: string[], flags: Flags) => {
    isJson(context);
    const { selection, endedIds } = await selectForResume(context, name, ids, flags);
    const targets = selection === undefined ? [] : withFormerIds(selection.service, selection.targets);
    rejectAgentMaintenance(targets);
    const ended = endedIds.map((id) => ({ name, id, node: readNodeFromId(id) }));
    await applyChange(context, [...targets, ...ended], RESUME_CHANGE, flags);
  };
  addWaitFlags(
    add(
      'drain <name> [id...]',
      'Stops new traffic to instances until they are resumed',
      `\n${LAST_INSTANCE_HELP}\n${CONTAINER_DRAIN_HELP}\n${RENDERED_HELP}${formatExample('drain web --node app-2 -m "kernel upgrade" --wait')}`,
    ),
  )
    .addOption(minRemainingOption())
    .addOption(forceOption())
    .option('--keep', 'also drain any new container that takes the same instance ID')
    .action(drain);
  addWaitFlags(
    add('maintenance <name> [id...]', 'Puts instances in maintenance until they are resumed', `\n${RENDERED_HELP}`),
  )
    .addOption(minRemainingOption())
    .action(run(MAINTENANCE_CHANGE));
  add(
    'resume <name> [id...]',
    'Ends a drain or maintenance, and keeps the weight',
    '\nUndoes only a "service drain" if the instance is also in maintenance; run it\nagain to end that. Only "node resume" ends the drain of its node.',
  ).action(resume);
  add(
    'weight <name> <weight...>',
    'Sets the weight of instances, and keeps their state',
    `\nThe weight "default" restores that of the service definition.\n${LAST_INSTANCE_HELP}${formatExample('weight web app-1:web:8080 5')}`,
  )
    .usage('[options] <name> [id...] <weight>')
    .addOption(minRemainingOption())
    .addOption(forceOption())
    .action((name: string, words: string[], flags: Flags) =>
      run(createWeightChange(parseWeight(words.at(-1)!)))(name, words.slice(0, -1), flags),
    );
}

function warnIfUnweighted(context: Context, targets: readonly InstanceStatus[]): void {
  const unweighted = targets.filter((target) => target.instance !== undefined && target.weight === undefined);
  if (unweighted.length > 0) {
    const names = formatNameList(unweighted.map(({ id }) => id));
    context.warn(`Warning: ${names}: no record in the json layout, so readers cannot see the weight`);
  }
}

function leavesOnlyZeroWeights(
  { instances }: ServiceStatus,
  targets: readonly InstanceStatus[],
  weight: number,
): boolean {
  const changed = new Set(targets.filter((target) => target.weight !== undefined));
  return hasOnlyZeroWeights(instances.map((each) => (changed.has(each) ? { ...each, weight } : each)));
}

/**
 * Adds any former IDs whose overrides keep the targets out of service. Throws if that would also resume another
 * instance.
 */
function withFormerIds({ instances }: ServiceStatus, targets: readonly InstanceStatus[]): InstanceStatus[] {
  const others = instances.filter((each) => !targets.includes(each));
  const hasFormerId =
    (id: string) =>
    ({ instance }: InstanceStatus) =>
      instance !== undefined && isFormerId(instance, id);
  const formerInstances = others.filter(
    ({ id, node, keys, override }) =>
      override.state !== undefined &&
      targets.some((target) => hasFormerId(id)(target) && (keys.length === 0 || node !== target.node)),
  );
  for (const former of formerInstances) {
    const affected = others.filter((each) =>
      each === former ? each.keys.length > 0 : hasFormerId(former.id)(each) && !each.override.state,
    );
    if (affected.length === 0) continue;
    const names = formatNameList(affected.map(({ id }) => id));
    const error = new CommandError(
      `cannot resume: the override of the former ID ${quote(former.id)} also applies to ${names}`,
    );
    error.hint = 'resume those instances too, or first drain them under their current IDs';
    throw error;
  }
  return [...targets, ...formerInstances];
}

/** Maintenance that was started through the agent's API can only be ended by that agent. */
function rejectAgentMaintenance(targets: readonly InstanceStatus[]): void {
  const agentManaged = targets.filter(({ state, override }) => state === 'maintenance' && override.state === undefined);
  if (agentManaged.length === 0 || targets.some(({ override }) => override.state !== undefined)) return;
  const error = new CommandError(
    `cannot resume ${formatNameList(agentManaged.map(({ id }) => id))}: the maintenance was started through the agent's API`,
  );
  error.hint = AGENT_MAINTENANCE_HINT;
  throw error;
}

function parseWeight(text: string): number | undefined {
  if (text === 'default') return undefined;
  if (/^\d+$/.test(text) && Number(text) <= OVERRIDE_WEIGHT_MAX) return Number(text);
  const expected = `the last argument must be an integer from 0 to ${OVERRIDE_WEIGHT_MAX}, or "default"`;
  throw new CommandError(`invalid weight ${quote(text)}: ${expected}`, Exit.BAD_ARGUMENTS);
}
