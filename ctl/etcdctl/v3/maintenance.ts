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
import { formatGoDuration } from '../../../lib/flags/duration.ts';
import { alreadyReportedError, CommandError, type Context, Exit } from '../../context/context.ts';
import { parseInteger } from '../../input/go-text.ts';
import { clampToSafeInteger, expectArguments } from '../../input/numbers.ts';
import { formatFieldLine, formatHeaderFields } from '../../output/fields.ts';
import { printResponse } from '../../output/print.ts';
import { formatShortHexId } from '../../output/text.ts';
import { formatAlarmType, resolveEndpoints } from './endpoint.ts';
import { resolveMemberId } from './member-id.ts';

export function addMaintenanceCommands(program: Command, context: Context): void {
  program
    .command('compaction [args...]')
    .usage('[options] <revision>')
    .description('Compacts the event history')
    .option('--physical', 'wait until the old revisions have been removed from the database')
    .action((args: string[], flags: { physical?: boolean }) => compact(context, args, flags.physical === true));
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
  addDowngradeCommands(program, context);
}

async function compact(context: Context, args: readonly string[], physical: boolean): Promise<void> {
  expectArguments(args, 1, 'compaction command needs 1 argument');
  const revision = parseInteger(args[0]!);
  if (typeof revision !== 'bigint') throw new CommandError(revision.complaint);
  await context.client.compact(clampToSafeInteger(revision), { physical, ...context.call });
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
  printResponse(context, {
    type: AlarmResponse,
    message,
    simple: () => {
      for (const { memberID, alarm } of message.alarms)
        context.print(`memberID:${memberID} alarm:${formatAlarmType(alarm)} `);
    },
    fields: () => [
      ...formatHeaderFields(message.header),
      ...message.alarms.flatMap(({ memberID, alarm }) => [
        formatFieldLine('MemberID', memberID),
        formatFieldLine('AlarmType', formatAlarmType(alarm)),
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
  let lastError: RosterError | undefined;
  for (const endpoint of await resolveEndpoints(context, flags.cluster === true)) {
    const started = performance.now();
    const formatElapsed = () => `took ${formatGoDuration(performance.now() - started)}`;
    try {
      await context.client.call(rpcs.defragment, {}, { endpoint, ...context.call });
      context.print(`Finished defragmenting etcd member[${endpoint}]. ${formatElapsed()}`);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      lastError = error;
      context.warn(`Failed to defragment etcd member[${endpoint}]. ${formatElapsed()}. (${error.message})`);
    }
  }
  if (lastError !== undefined) throw alreadyReportedError(lastError);
}

/** Only the leader can transfer leadership, so this searches the endpoints for the leader. */
async function moveLeader(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'move-leader command needs 1 argument');
  const target = await resolveMemberId(context, args[0]!, (complaint) => complaint);
  const { endpoints } = context.globals;
  let [leaderId, lastError]: [bigint | undefined, RosterError | undefined] = [undefined, undefined];
  for (const endpoint of endpoints) {
    const status = await context.client.status(endpoint, context.call).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
      lastError = error;
    });
    if (status === undefined) continue;
    const { leader, header } = status;
    leaderId = leader;
    if (leader !== header?.member_id) continue;
    const message = await context.client.call(rpcs.moveLeader, { targetID: target }, { endpoint, ...context.call });
    printResponse(context, {
      type: MoveLeaderResponse,
      message,
      simple: () =>
        context.print(`Leadership transferred from ${formatShortHexId(leader)} to ${formatShortHexId(target)}`),
    });
    return;
  }
  if (leaderId === undefined && lastError !== undefined) throw lastError;
  const noLeaderError = new CommandError(`no leader endpoint given at [${endpoints.join(' ')}]`, Exit.BAD_ARGUMENTS);
  const { members } = await context.client.memberList(context.call);
  const urls = members.find(({ ID }) => ID === leaderId)?.clientURLs ?? [];
  if (urls.length > 0) noLeaderError.hint = `send the request to the leader: --endpoints=${urls.join(',')}`;
  throw noLeaderError;
}

function addDowngradeCommands(program: Command, context: Context): void {
  const downgrade = program
    .command('downgrade')
    .description('Validates, starts and cancels downgrades')
    .addHelpText(
      'after',
      '\nThe target is the previous Roster version or, for etcd, the previous minor\nversion.\n\nExample:\n  $ rosterctl downgrade enable 0.5.0',
    );
  const { VALIDATE, ENABLE, CANCEL } = DowngradeAction.values;
  for (const [name, action, text] of [
    ['validate', VALIDATE, 'Checks that the cluster can be downgraded to a version'],
    ['enable', ENABLE, 'Starts downgrading the cluster to a version'],
  ] as const) {
    downgrade
      .command(`${name} [args...]`)
      .usage('<TARGET_VERSION> [options]')
      .description(text)
      .action((args: string[]) => {
        if (args.length < 1) throw new CommandError('TARGET_VERSION not provided', Exit.BAD_ARGUMENTS);
        if (args.length > 1) throw new CommandError('too many arguments', Exit.BAD_ARGUMENTS);
        return sendDowngradeRequest(context, name, action, args[0]!);
      });
  }
  downgrade
    .command('cancel')
    .description('Cancels a downgrade that is in progress')
    .action(() => sendDowngradeRequest(context, 'cancel', CANCEL, ''));
}

async function sendDowngradeRequest(context: Context, name: string, action: number, target: string): Promise<void> {
  // Strip the prefix from versions such as v3.7, because only etcd 3.8 accepts it.
  const version = target.replace(/^v(?=\d)/, '');
  const message = await context.client.call(rpcs.downgrade, { action, version }, context.call);
  const simple = () => context.print(`Downgrade ${name} success, cluster version ${message.version}`);
  printResponse(context, { type: DowngradeResponse, message, simple });
}
