/** The `config resume` command: continues a halted rollout. */
import type { Command } from 'commander';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { suggestResume } from '../rollouts/format.ts';
import { rejectMistypedPrefix } from './prefix-typos.ts';
import { parseConfigRef } from './releases.ts';
import { addWaitFlags, type WaitFlags, waitForRollout } from './wait.ts';

export function addResumeCommand(config: Command, context: Context): void {
  const command = allowBinaryArgs(config.command('resume [args...]'))
    .usage('<prefix> [options]')
    .description('Continues a halted rollout; the instance that failed retries last');
  addWaitFlags(command).action((args: string[], flags: WaitFlags) => resume(context, args, flags));
}

async function resume(context: Context, args: readonly string[], flags: WaitFlags): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const [name = ''] = args;
  const { prefix, release } = parseConfigRef(name);
  if (args.length !== 1 || name === '' || release !== undefined)
    throw new CommandError('config resume requires one prefix, without @N', Exit.BAD_ARGUMENTS);
  await rejectMistypedPrefix(context, name);
  const reader = new ProgressReader(context.client, context.call);
  const halted = (await reader.read(prefix)).filter(({ halts }) => halts.length > 0);
  const resumable = halted.filter(({ halts }) => halts.some(({ record }) => record !== undefined));
  if (resumable.length === 0) {
    const failure = new CommandError(
      halted.length === 0
        ? `no rollout of ${formatDisplayKey(prefix)} is halted`
        : 'the halted rollout belongs to another prefix',
    );
    if (halted[0] !== undefined) failure.hint = `a group belongs to its last prefix; run ${suggestResume(halted[0])}`;
    throw failure;
  }
  await reader.resume(prefix);
  const groups = resumable.map(({ group }) => group);
  if (format === 'json')
    context.print(JSON.stringify({ prefix: encodeJsonKey(byteStringToText(prefix)), resumed: groups }));
  else for (const group of groups) context.print(`Resumed the rollout of ${sanitizeForTerminal(group)}.`);
  await waitForRollout(context, prefix, flags);
}
