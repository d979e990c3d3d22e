/** The `compaction`, `alarm`, `defrag`, `move-leader` and `downgrade` commands. */
import type { Command } from 'commander';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import {
  AlarmAction,
  AlarmResponse,
  DowngradeAction,
  DowngradeResponse,
  MoveLeaderResponse,
} from '../../../core/wire/messages.ts';
import { CommandError, type Context, Exit, toldAlready } from '../../context/context.ts';
import { goDuration, parseInteger } from '../../input/go-text.ts';
import { clamped, expectArguments } from '../../input/numbers.ts';
import { fieldLine, headerLines } from '../../output/fields.ts';
import { printAnswer } from '../../output/print.ts';
import { shortHexId } from '../../output/text.ts';
import { alarmName, endpointsOf } from './endpoint.ts';
import { resolveMemberId } from './member-id.ts';

export function addMaintenanceCommands(program: Command, context: Context): void {
  program
    .command('compaction [args...]')
    .usage('[options] <revision>')
    .description('Compacts the event history')
    .option('--physical', "'true' to wait for compaction to physically remove all old revisions")
    .action((args: string[], flags: { physical?: boolean }) => compaction(context, args, flags.physical === true));
  const alarm = program.command('alarm').description('Lists and disarms alarms');
  alarm
    .command('disarm')
    .description('Disarms all alarms')
    .action(() => disarm(context));
  alarm
    .command('list')
    .description('Lists all alarms')
    .action(() => listAlarms(context));
  program
    .command('defrag')
    .description('Defragments the storage of the members at the given endpoints')
    .option('--cluster', 'use all endpoints from the cluster member list')
    .option('--data-dir <dir>', 'data directory of a stopped member (accepted for compatibility; does nothing)')
    .action((flags: { cluster?: boolean; dataDir?: string }) => defrag(context, flags));
  program
    .command('move-leader [args...]')
    .usage('<name|ID>')
    .description('Transfers leadership to another member')
    .action((args: string[]) => moveLeader(context, args));
  addDowngrade(program, context);
}

async function compaction(context: Context, args: readonly string[], physical: boolean): Promise<void> {
  expectArguments(args, 1, 'compaction command needs 1 argument');
  const revision = parseInteger(args[0]!);
  if (typeof revision !== 'bigint') throw new CommandError(revision.complaint);
  await context.client.compact(clamped(revision), { physical, ...context.call });
  context.print(`compacted revision ${revision}`);
}

async function listAlarms(context: Context): Promise<void> {
  printAlarms(context, await context.client.call(rpcs.alarm, {}, context.call));
}

async function disarm(context: Context): Promise<void> {
  const { alarms } = await context.client.call(rpcs.alarm, {}, context.call);
  const disarmed: AlarmResponse = { alarms: [] };
  for (const { memberID, alarm } of alarms) {
    const request = { action: AlarmAction.values.DEACTIVATE, memberID, alarm };
    disarmed.alarms.push(...(await context.client.call(rpcs.alarm, request, context.call)).alarms);
  }
  printAlarms(context, disarmed);
}

function printAlarms(context: Context, message: AlarmResponse): void {
  printAnswer(context, {
    type: AlarmResponse,
    message,
    simple: () => {
      for (const { memberID, alarm } of message.alarms)
        context.print(`memberID:${memberID} alarm:${alarmName(alarm)} `);
    },
    fields: () => [
      ...headerLines(message.header),
      ...message.alarms.flatMap(({ memberID, alarm }) => [
        fieldLine('MemberID', memberID),
        fieldLine('AlarmType', alarmName(alarm)),
        '',
      ]),
    ],
  });
}

async function defrag(context: Context, flags: { cluster?: boolean; dataDir?: string }): Promise<void> {
  if (flags.dataDir !== undefined) {
    context.print(
      `Nothing to do in ${flags.dataDir}: Roster reuses free pages automatically. For an etcd data directory, use etcdutl defrag.`,
    );
    return;
  }
  let failed: RosterError | undefined;
  for (const endpoint of await endpointsOf(context, flags.cluster === true)) {
    const started = performance.now();
    const took = () => `took ${goDuration(performance.now() - started)}`;
    try {
      await context.client.call(rpcs.defragment, {}, { endpoint, ...context.call });
      context.print(`Finished defragmenting etcd member[${endpoint}]. ${took()}`);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      failed = error;
      context.warn(`Failed to defragment etcd member[${endpoint}]. ${took()}. (${error.message})`);
    }
  }
  if (failed !== undefined) throw toldAlready(failed);
}

/** Only the leader can transfer leadership, so this searches the endpoints for the leader. */
async function moveLeader(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'move-leader command needs 1 argument');
  const target = await resolveMemberId(context, args[0]!, (complaint) => complaint);
  const { endpoints } = context.globals;
  let [known, failed]: [bigint | undefined, RosterError | undefined] = [undefined, undefined];
  for (const endpoint of endpoints) {
    const status = await context.client.status(endpoint, context.call).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
      failed = error;
    });
    if (status === undefined) continue;
    const { leader, header } = status;
    known = leader;
    if (leader !== header?.member_id) continue;
    const message = await context.client.call(rpcs.moveLeader, { targetID: target }, { endpoint, ...context.call });
    printAnswer(context, {
      type: MoveLeaderResponse,
      message,
      simple: () => context.print(`Leadership transferred from ${shortHexId(leader)} to ${shortHexId(target)}`),
    });
    return;
  }
  if (known === undefined && failed !== undefined) throw failed;
  const missing = new CommandError(`no leader endpoint given at [${endpoints.join(' ')}]`, Exit.BAD_ARGUMENTS);
  const { members } = await context.client.memberList(context.call);
  const urls = members.find(({ ID }) => ID === known)?.clientURLs ?? [];
  if (urls.length > 0) missing.hint = `send the request to the leader: --endpoints=${urls.join(',')}`;
  throw missing;
}

function addDowngrade(program: Command, context: Context): void {
  const downgrade = program
    .command('downgrade')
    .description('Validates, starts and cancels downgrades')
    .addHelpText(
      'after',
      '\nThe target is an earlier Roster version or, for etcd, the previous minor\nversion.\n\nExample:\n  $ rosterctl downgrade enable 0.1.0',
    );
  const { VALIDATE, ENABLE, CANCEL } = DowngradeAction.values;
  for (const [name, action, text] of [
    ['validate', VALIDATE, 'Validate downgrade capability before starting downgrade'],
    ['enable', ENABLE, 'Start a downgrade action to cluster'],
  ] as const) {
    downgrade
      .command(`${name} [args...]`)
      .usage('<TARGET_VERSION>')
      .description(text)
      .action((args: string[]) => {
        if (args.length < 1) throw new CommandError('TARGET_VERSION not provided', Exit.BAD_ARGUMENTS);
        if (args.length > 1) throw new CommandError('too many arguments', Exit.BAD_ARGUMENTS);
        return changeVersion(context, name, action, args[0]!);
      });
  }
  downgrade
    .command('cancel')
    .description('Cancels the downgrade')
    .action(() => changeVersion(context, 'cancel', CANCEL, ''));
}

async function changeVersion(context: Context, name: string, action: number, target: string): Promise<void> {
  // Strip the prefix from versions such as v3.7, because only etcd 3.8 accepts it.
  const version = target.replace(/^v(?=\d)/, '');
  const message = await context.client.call(rpcs.downgrade, { action, version }, context.call);
  const simple = () => context.print(`Downgrade ${name} success, cluster version ${message.version}`);
  printAnswer(context, { type: DowngradeResponse, message, simple });
}
