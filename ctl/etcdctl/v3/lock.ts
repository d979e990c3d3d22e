/**
 * The `lock` and `elect` commands. The lock or leadership is held while rosterctl or its child process runs, and is
 * released on exit.
 */
import type { Command } from 'commander';
import type { KeptLease } from '../../../client/index.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { RangeResponse } from '../../../core/wire/messages.ts';
import { onAbort } from '../../../lib/async/wait.ts';
import { byteStringToText, textToByteString, textToBytes } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { runCommand } from '../child.ts';
import { printRange } from './kv-output.ts';

const SESSION_TTL_SECONDS = 60;
/** Timeout for releasing the lock after an interrupt, which aborts all other calls. */
const RELEASE_TIMEOUT_MS = 5_000;

export function addLockCommands(program: Command, context: Context): void {
  allowBinaryArgs(program.command('lock [args...]'))
    .usage('<lockname> [exec-command arg1 arg2 ...]')
    .description('Acquires a named lock')
    .option('--ttl <seconds>', 'seconds until the lock expires if rosterctl is killed', createIntegerParser('ttl'), 10)
    .addHelpText(
      'after',
      `
The command runs with the environment variables ETCD_LOCK_KEY and ETCD_LOCK_REV.

Examples:
  $ rosterctl lock backup
  $ rosterctl lock backup -- /usr/local/bin/backup.sh`,
    )
    .action((args: string[], flags: { ttl: number }) => lock(context, args, flags.ttl));
  allowBinaryArgs(program.command('elect [args...]'))
    .usage('<election-name> [proposal]')
    .description('Observes and participates in leader election')
    .option('-l, --listen', 'print each new leader instead of campaigning')
    .addHelpText('after', '\nExamples:\n  $ rosterctl elect workers "$HOSTNAME"\n  $ rosterctl elect -l workers')
    .action((args: string[], flags: { listen?: boolean }) => elect(context, args, flags.listen === true));
}

/** Runs `work` with a lease that is kept alive, and always revokes the lease afterward. */
async function withLease(context: Context, ttlSeconds: number, work: (lease: KeptLease) => Promise<void>) {
  const lease = await context.client.keepLease(ttlSeconds, context.call);
  try {
    await work(lease);
  } finally {
    await lease.revoke({ timeoutMs: RELEASE_TIMEOUT_MS }).catch(() => {});
  }
}

async function lock(context: Context, args: readonly string[], ttlSeconds: number): Promise<void> {
  if (args.length === 0) {
    const text = 'lock takes a lock name argument and an optional command to execute';
    throw new CommandError(text, Exit.BAD_ARGUMENTS);
  }
  const [name, ...command] = args;
  await withLease(context, ttlSeconds, async (lease) => {
    const request = { name: textToByteString(name!), lease: lease.id };
    const { key, header } = await context.client.call(rpcs.lock, request, {
      timeoutMs: Number.POSITIVE_INFINITY,
      ...context.call,
    });
    if (command.length > 0) {
      onAbort(lease.lost, () =>
        context.warn('lost the lock; another client may acquire it while the command is still running'),
      );
      await execute(context, command, key, header?.revision ?? 0);
      return;
    }
    const response = await context.client.range({ key }, context.call);
    if (response.kvs.length === 0) throw new CommandError('lock lost on init');
    context.stopWhenOutputCloses();
    printRange(context, response);
    await waitForInterrupt(context, lease);
  });
}

/** Waits for an interrupt, which is the normal way to exit. Rejects if the lease is lost. */
async function waitForInterrupt(context: Context, lease: KeptLease): Promise<void> {
  const outcome = await new Promise<'interrupted' | 'lost'>((resolve) => {
    onAbort(context.io.signal, () => resolve('interrupted'));
    onAbort(lease.lost, () => resolve('lost'));
  });
  if (outcome === 'lost') throw new CommandError('session expired');
  context.exitCode = Exit.OK;
}

/** Runs the command with the lock key in its environment. Rejects with the command's exit code if it is nonzero. */
async function execute(context: Context, command: readonly string[], key: ByteString, revision: number): Promise<void> {
  const variables = { ETCD_LOCK_KEY: byteStringToText(key), ETCD_LOCK_REV: String(revision) };
  const { code } = await runCommand(context, command, variables).catch((error: Error) => {
    throw new CommandError(`cannot start the command: ${error.message}`);
  });
  if (code === 0 || context.io.signal.aborted) return;
  throw new CommandError(code === null ? 'the command was killed' : `exit status ${code}`, code ?? 1);
}

async function elect(context: Context, args: readonly string[], listen: boolean): Promise<void> {
  if (args.length !== 1 && args.length !== 2) {
    const text = 'elect takes one election name argument and an optional proposal argument';
    throw new CommandError(text, Exit.BAD_ARGUMENTS);
  }
  if (args.length === 1 && !listen) throw new CommandError('no proposal argument but -l not set', Exit.BAD_ARGUMENTS);
  if (args.length === 2 && listen) throw new CommandError('proposal argument given but -l is set', Exit.BAD_ARGUMENTS);
  context.stopWhenOutputCloses();
  if (listen) await observe(context, args[0]!);
  else await campaign(context, args[0]!, args[1]!);
}

async function observe(context: Context, name: string): Promise<void> {
  const leaders = context.client.answers(rpcs.observe, { name: textToByteString(name) }, context.call);
  for await (const { header, kv } of leaders) {
    if (kv === undefined) continue;
    printRange(context, { ...createDefaultMessage(RangeResponse), ...(header && { header }), kvs: [kv], count: 1 });
  }
}

async function campaign(context: Context, name: string, proposal: string): Promise<void> {
  await withLease(context, SESSION_TTL_SECONDS, async (lease) => {
    const request = { name: textToByteString(name), lease: lease.id, value: textToBytes(proposal) };
    const { leader } = await context.client.call(rpcs.campaign, request, {
      timeoutMs: Number.POSITIVE_INFINITY,
      ...context.call,
    });
    printRange(context, await context.client.range({ key: leader!.key }, context.call));
    try {
      await waitForInterrupt(context, lease);
    } catch (error) {
      if (error instanceof CommandError) throw new CommandError('elect: session expired');
      throw error;
    }
  });
}
