/**
 * The `watch` command. Prints events or runs a command for each event. With -i, reads watch requests from standard
 * input. The watch itself is implemented in watch-loop.ts.
 */
import { Command } from 'commander';
import { fromByteString } from '../../../core/util/bytes.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { normalizeArgs } from '../../input/arguments.ts';
import { goQuote, splitCommandLine } from '../../input/go-text.ts';
import { parseKeyRange } from '../../input/key-range.ts';
import { createLineReader } from '../../input/lines.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { runWatch, type WatchSpec } from './watch-loop.ts';

interface WatchFlags {
  interactive?: boolean;
  prefix?: boolean;
  rev: number;
  prevKv?: boolean;
  progressNotify?: boolean;
  resume?: boolean;
}

const HELP = `
In interactive mode, each line is either "progress" or
"watch [options] <key> [range_end] [-- command ...]".

If a watch reconnects after its revision has been compacted, it resumes from the
compaction revision and reports the missed revisions on standard error. Starting
at a --rev that is already compacted is an error unless you pass --resume.

Examples:
  $ rosterctl watch /app/port
  $ rosterctl watch /app/ --prefix --rev 1234 --prev-kv
  $ rosterctl watch /app/ --prefix -- sh -c 'echo $ETCD_WATCH_KEY'`;

export function addWatchCommand(program: Command, context: Context): void {
  addWatchFlags(program.command('watch [args...]'))
    .description('Watches keys or prefixes and prints their events')
    .addHelpText('after', HELP)
    .action((args: string[], flags: WatchFlags) => {
      const { argsAfterDashes } = context;
      const keys = argsAfterDashes === undefined ? args : args.slice(0, args.length - argsAfterDashes.length);
      const [key, end] = [context.io.env.ETCDCTL_WATCH_KEY ?? '', context.io.env.ETCDCTL_WATCH_RANGE_END ?? ''];
      if (key === '' && end !== '') {
        throw badArgumentsError(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${goQuote(end)}`);
      }
      context.stopWhenOutputCloses();
      return flags.interactive
        ? runInteractive(context)
        : runWatch(context, buildWatchSpec(context, keys, flags, argsAfterDashes));
    });
}

function addWatchFlags(command: Command): Command {
  return allowBinaryArgs(command)
    .usage('[options] <key> [range_end] [-- command [args...]]')
    .option('-i, --interactive', 'read watch commands from standard input')
    .option('--prefix', 'watch all keys with this prefix')
    .option('--rev <n>', 'revision to start watching', createIntegerParser('rev'), 0)
    .option('--prev-kv', 'get the previous key-value pair before the event happens')
    .option('--progress-notify', 'get periodic watch progress notification from server')
    .option('--resume', 'continue if --rev has been compacted, and report the missed revisions');
}

const badArgumentsError = (text: string) => new CommandError(text, Exit.BAD_ARGUMENTS);

/** Builds the watch spec. The keys come from the command line or the environment. */
function buildWatchSpec(
  { io: { env } }: Context,
  args: readonly string[],
  flags: WatchFlags,
  command: readonly string[] | undefined,
): WatchSpec {
  if (command?.length === 0) throw badArgumentsError('bad number of arguments (found separator --, but no commands)');
  const { ETCDCTL_WATCH_KEY: envKey, ETCDCTL_WATCH_RANGE_END: envEnd } = env;
  if (args.length > 0 && envKey) throw badArgumentsError('bad number of arguments (found conflicting environment key)');
  const keys = envKey ? [envKey, ...(envEnd ? [envEnd] : [])] : args;
  if (keys.length === 0 || keys.length > 2) throw badArgumentsError('bad number of arguments');
  if (keys.length === 2 && flags.prefix) throw badArgumentsError('`range_end` and `--prefix` are mutually exclusive');
  const { key, range_end } = parseKeyRange(keys, flags);
  return {
    key: fromByteString(key),
    rangeEnd: fromByteString(range_end),
    revision: flags.rev,
    prevKv: flags.prevKv === true,
    progressNotify: flags.progressNotify === true,
    resume: flags.resume === true,
    command: command ?? [],
  };
}

/** Starts one watch per input line and runs them all until the input is closed. */
async function runInteractive(context: Context): Promise<void> {
  const lines = createLineReader(context.io.stdin);
  const aborted = new Promise<undefined>((resolve) => {
    context.io.signal.addEventListener('abort', () => resolve(undefined), { once: true });
  });
  let onError: (error: unknown) => void = () => {};
  const failure = new Promise<never>((_, reject) => {
    onError = reject;
  });
  try {
    for (;;) {
      const line = await Promise.race([lines.next(), aborted, failure]);
      if (context.io.signal.aborted) return;
      if (line === undefined) {
        throw new CommandError('error reading watch request line: EOF', Exit.INVALID_INPUT);
      }
      const [name] = splitCommandLine(line);
      if (name === undefined) context.warn(`Invalid command: ${line} (watch and progress supported)`);
      else if (name === 'progress') context.client.requestProgress();
      else if (name === 'watch') startWatchFromLine(context, line, onError);
      else context.warn(`Invalid command ${line} (only support watch)`);
    }
  } finally {
    lines.close();
  }
}

function startWatchFromLine(context: Context, line: string, onError: (error: unknown) => void): void {
  const words = splitCommandLine(line).slice(1);
  if (words.length === 0 && !context.io.env.ETCDCTL_WATCH_KEY) {
    context.warn(`Invalid command ${line} (command type or key is not provided)`);
    return;
  }
  const dashes = words.indexOf('--');
  const watchArgs = dashes === -1 ? words : words.slice(0, dashes);
  const parser = addWatchFlags(new Command('watch').argument('[args...]')).exitOverride();
  parser.configureOutput({ writeErr: () => {}, writeOut: () => {} });
  parser.action((args: string[], flags: WatchFlags) => {
    const spec = buildWatchSpec(context, args, flags, dashes === -1 ? undefined : words.slice(dashes + 1));
    runWatch(context, spec).catch(onError);
  });
  try {
    parser.parse(normalizeArgs(parser, watchArgs), { from: 'user' });
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw badArgumentsError((error as Error).message.replace(/^error: /, ''));
  }
}
