/**
 * The v2 `watch` and `exec-watch` commands: print the next change, stream all changes, or run a command for each
 * change.
 */
import type { Command } from 'commander';
import { sleep } from '../../../lib/async/wait.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { parseInteger } from '../../input/go-text.ts';
import { runForChange } from '../child.ts';
import { getStore } from './current-store.ts';
import { badArgumentsError } from './exit.ts';
import { keyPath, parseEvent, printEvent, toKeyError, type V2Event } from './keys-api.ts';

interface WatchFlags {
  forever?: boolean;
  afterIndex: string;
  recursive?: boolean;
}

/** Delay before polling again, in case the server closes watches immediately. */
const RETRY_DELAY_MS = 100;

export function addWatchCommands(program: Command, context: Context): void {
  program
    .command('watch [args...]')
    .usage('<key>')
    .description('Watches a key for changes')
    .option('-f, --forever', 'watch until interrupted')
    .option('--after-index <index>', 'watch after the given index', '0')
    .option('-r, --recursive', 'returns all values for key and child keys')
    .action((args: string[], flags: WatchFlags) => watch(context, args, flags));
  program
    .command('exec-watch [args...]')
    .usage('<key> -- <command> [args...]')
    .description('Watches a key and runs a command for each change')
    .option('--after-index <index>', 'watch after the given index', '0')
    .option('-r, --recursive', 'watch all values for key and child keys')
    .addHelpText(
      'after',
      `
The command runs with the environment variables ETCD_WATCH_ACTION,
ETCD_WATCH_MODIFIED_INDEX, ETCD_WATCH_KEY and ETCD_WATCH_VALUE.

Example:
  $ rosterctl exec-watch /app -r -- sh -c 'echo $ETCD_WATCH_KEY'`,
    )
    .action((args: string[], flags: WatchFlags) => execWatch(context, args, flags));
}

/** Yields the changes after the given index, or from now on if no index is given. */
async function* watchChanges(context: Context, key: string, flags: WatchFlags): AsyncGenerator<V2Event> {
  const index = parseInteger(flags.afterIndex);
  if (typeof index !== 'bigint') throw badArgumentsError(`invalid value "${flags.afterIndex}" for --after-index`);
  context.stopWhenOutputCloses();
  const { signal } = context.io;
  let next = index > 0n ? Number(index) + 1 : 0;
  while (!signal.aborted) {
    const query = {
      wait: 'true',
      recursive: String(flags.recursive === true),
      ...(next > 0 && { waitIndex: String(next) }),
    };
    const reply = await getStore(context).call({ method: 'GET', path: keyPath(key), query, noTimeout: true });
    if (reply.status !== 200) throw toKeyError(reply);
    if (reply.text.trim() === '') {
      // The server closed the long poll. Pin the index so that no change is missed before the next request.
      if (next === 0) next = Number(reply.headers['x-etcd-index'] ?? 0) + 1;
      await sleep(RETRY_DELAY_MS, signal);
      continue;
    }
    const event = parseEvent(reply);
    next = (event.node.modifiedIndex ?? 0) + 1;
    yield event;
  }
}

async function watch(context: Context, args: readonly string[], flags: WatchFlags): Promise<void> {
  if (args[0] === undefined) throw badArgumentsError('key required');
  for await (const event of watchChanges(context, args[0], flags)) {
    if (event.node.dir === true) continue;
    if (flags.recursive) context.print(`[${event.action}] ${event.node.key}`);
    printEvent(context, event);
    if (!flags.forever) return;
  }
}

async function execWatch(context: Context, args: readonly string[], flags: WatchFlags): Promise<void> {
  const [key, ...command] = args;
  if (key === undefined || command.length === 0) throw badArgumentsError('key and command to exec required');
  for await (const event of watchChanges(context, key, flags)) {
    if (event.node.dir === true) context.warn(`Ignored dir ${event.node.key} change`);
    else await execute(context, command, event);
  }
}

/**
 * Runs the command for one event and waits for it, so that commands see the changes in order. Ignores the exit code.
 */
async function execute(context: Context, command: readonly string[], { action, node }: V2Event): Promise<void> {
  const { key = '', value = '', modifiedIndex = 0 } = node;
  const variables = {
    ETCD_WATCH_ACTION: action,
    ETCD_WATCH_MODIFIED_INDEX: String(modifiedIndex),
    ETCD_WATCH_KEY: key,
    ETCD_WATCH_VALUE: value,
  };
  await runForChange(context, command, variables, Buffer.from(value)).catch((error: Error) => {
    throw new CommandError(error.message);
  });
}
