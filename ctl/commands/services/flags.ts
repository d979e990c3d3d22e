/** Flags and help text shared by the service and node commands. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { formatDuration } from '../../../lib/flags/duration.ts';
import { createTimeoutOption, WAIT_TIMEOUT_MS } from './wait-until.ts';

export function addSubcommand(parent: Command, usage: string, description: string, help: string): Command {
  return parent
    .command(usage)
    .description(description)
    .option(
      '--prefix <prefix>',
      'prefix of a layout; repeatable (default: /services and /catalog)',
      (prefix: string, previous?: readonly string[]) => [...(previous ?? []), prefix],
    )
    .addHelpText('after', `\n${help}`);
}

export function addWaitFlags(command: Command): Command {
  return command
    .option('--wait', 'wait until every renderer has removed the instances, and their open requests have ended')
    .option('--allow-unconfirmed', 'with --wait: accept a reload that was sent but not confirmed')
    .addOption(
      createTimeoutOption(
        `how long to wait (default: ${formatDuration(WAIT_TIMEOUT_MS)}, plus the route's timeout for open requests)`,
      ),
    );
}

export const minRemainingOption = (): Option =>
  new Option(
    '--min-remaining <count>',
    'fail and change nothing if a service would keep fewer healthy instances in use',
  ).argParser(parseCount);

export const forceOption = (): Option =>
  new Option('--force', "proceed even if this removes a service's last serving or held instance");

export function parseCount(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a non-negative integer.');
}

export const UNCONFIRMED_HELP = 'Exits with code 1 if nothing matches, or no agent applies the change in time.';
export const LAST_INSTANCE_HELP =
  'Without --force, fails and changes nothing if a service would lose its last\nserving or held instance.';
export const RENDERED_HELP =
  'Waiting for renderers fails if none reports the service, or if one that uses\nit is stale or unreachable.';
