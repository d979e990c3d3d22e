/** service: the subcommands and their flags. */
import { type Command, InvalidArgumentError } from 'commander';
import { OVERRIDE_WEIGHT_MAX } from '../../model/services/override.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { applyChange, type Change, type ChangeFlags, changeWeight, DRAIN, MAINTENANCE, RESUME } from './change.ts';
import { explainService } from './explain.ts';
import { addSubcommand, addWaitFlags, RENDERED_HELP, UNCONFIRMED_HELP } from './flags.ts';
import { forgetService } from './forget.ts';
import type { PrefixFlags } from './read-fleet.ts';
import { type SelectFlags, selectInstances } from './select.ts';
import { getService, listServices } from './show.ts';
import { type WaitFlags, waitForService } from './wait.ts';
import { timeoutOption } from './wait-until.ts';
import { watchService } from './watch.ts';
import { isJson, listNames, quote } from './wording.ts';

type Flags = SelectFlags & ChangeFlags;

const UNKNOWN_HELP = 'Exits with code 1 if the service is unknown, and 0 whatever its health.';
const example = (line: string): string => `\n\nExample:\n  $ rosterctl service ${line}`;

export function addServiceCommand(program: Command, context: Context): void {
  const service = program.command('service').description('Lists, drains and waits for the instances of services');
  addSubcommand(service, 'list', 'Lists services with their health', 'Exits with code 0 whatever their health.').action(
    (flags: PrefixFlags) => listServices(context, flags),
  );
  addSubcommand(
    service,
    'get <name>',
    'Shows the instances of a service',
    `SINCE is a lower bound. On etcd, it is known only for unhealthy and held\ninstances.\n${UNKNOWN_HELP}`,
  ).action((name: string, flags: PrefixFlags) => getService(context, name, flags));
  addSubcommand(
    service,
    'watch <name>',
    'Prints each change of an instance, with the reason',
    'Runs until it is interrupted, and then exits with code 5.',
  ).action((name: string, flags: PrefixFlags) => watchService(context, name, flags));
  addChangeCommands(service, context);
  addSubcommand(
    service,
    'wait <name>',
    'Waits until a service is healthy',
    `Exits with code 1 on timeout.\n${RENDERED_HELP}${example('wait web --healthy 3 --rendered --timeout 2m')}`,
  )
    .option('--healthy <count>', 'minimum number of healthy instances', parseCount, 1)
    .option('--rendered', 'also wait until every renderer has applied the current instances')
    .addOption(timeoutOption())
    .action((name: string, flags: WaitFlags) => waitForService(context, name, flags));
  addSubcommand(service, 'explain <name> [id]', 'Explains why instances are or are not in use', UNKNOWN_HELP).action(
    (name: string, id: string | undefined, flags: PrefixFlags) => explainService(context, name, id, flags),
  );
  service
    .command('forget <name> [id]')
    .description('Releases held instances in every reader')
    .addHelpText(
      'after',
      `\nAffects only instances that have already expired. Exits with code 1 if the given\nID is not one of them.${example('forget web')}`,
    )
    .action((name: string, id: string | undefined) => forgetService(context, name, id));
}

function addChangeCommands(service: Command, context: Context): void {
  const add = (usage: string, description: string, help: string): Command =>
    addSubcommand(service, usage, description, `${UNCONFIRMED_HELP}${help}`)
      .option('--node <node>', 'select the instances on this node')
      .option('--all', 'select all instances');
  const run = (change: Change) => async (name: string, ids: string[], flags: Flags) => {
    isJson(context);
    const targets = await selectInstances(context, name, ids, flags);
    if (change.override.weight !== undefined) {
      const unweighted = targets.filter(({ instance, weight }) => instance !== undefined && weight === undefined);
      if (unweighted.length > 0) {
        const named = listNames(unweighted.map(({ id }) => id));
        context.warn(`Warning: ${named}: no record in the json layout, so readers cannot see the weight`);
      }
    }
    await applyChange(context, targets, change, flags);
  };
  addWaitFlags(
    add(
      'drain <name> [id...]',
      'Stops new traffic to instances until they are resumed',
      `\n${RENDERED_HELP}${example('drain web --node app-2 -m "kernel upgrade" --wait')}`,
    ),
  ).action(run(DRAIN));
  addWaitFlags(
    add('maintenance <name> [id...]', 'Puts instances in maintenance until they are resumed', `\n${RENDERED_HELP}`),
  ).action(run(MAINTENANCE));
  add('resume <name> [id...]', 'Ends a drain or maintenance, and keeps the weight', '').action(run(RESUME));
  add(
    'weight <name> <weight...>',
    'Sets the weight of instances, and keeps their state',
    `\nThe weight "default" restores that of the service definition.${example('weight web app-1:web:8080 5')}`,
  )
    .usage('[options] <name> [id...] <weight>')
    .action((name: string, words: string[], flags: Flags) =>
      run(changeWeight(parseWeight(words.at(-1)!)))(name, words.slice(0, -1), flags),
    );
}

function parseCount(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a non-negative integer.');
}

function parseWeight(text: string): number | undefined {
  if (text === 'default') return undefined;
  if (/^\d+$/.test(text) && Number(text) <= OVERRIDE_WEIGHT_MAX) return Number(text);
  const expected = `the last argument must be an integer from 0 to ${OVERRIDE_WEIGHT_MAX}, or "default"`;
  throw new CommandError(`invalid weight ${quote(text)}: ${expected}`, Exit.BAD_ARGUMENTS);
}
