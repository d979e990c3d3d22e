/**
 * The `lock` and `elect` commands. The lock or leadership is held while rosterctl or its child process runs, and is
 * released on exit. The child process never outlives the lock.
 */
import type { Command } from 'commander';
import type { KeptLease } from '../../../client/index.ts';
import { retryTransient } from '../../../client/kv/retry-transient.ts';
import { waitForDeletion } from '../../../client/recipes/wait-queue.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { RangeResponse } from '../../../core/wire/messages.ts';
import { onAbort, waitForAbort } from '../../../lib/async/wait.ts';
import { byteStringToText, textToByteString, textToBytes } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { startCommand, type Variables } from '../child.ts';
import { printRange } from './kv-output.ts';

const SESSION_TTL_SECONDS = 60;
/** Timeout for releasing the lock after an interrupt, which aborts all other calls. */
const RELEASE_TIMEOUT_MS = 5_000;
/** The lock counts as lost this fraction of its TTL before the store can give it to the next holder. */
const LOSS_MARGIN_RATIO = 0.2;
/** The part of the TTL between SIGTERM and SIGKILL. The rest of the margin allows for late timers. */
const LOSS_GRACE_RATIO = 0.15;
/** Time between SIGTERM and SIGKILL after an interrupt. rosterctl itself exits after seven seconds. */
const INTERRUPT_GRACE_MS = 5_000;

export function addLockCommands(program: Command, context: Context): void {
  allowBinaryArgs(program.command('lock [args...]'))
    .usage('<lockname> [exec-command arg1 arg2 ...]')
    .description('Acquires a named lock')
    .option('--ttl <seconds>', 'seconds until the lock expires if rosterctl is killed', createIntegerParser('ttl'), 10)
    .addHelpText(
      'after',
      `
The command runs with the environment variables ETCD_LOCK_KEY and ETCD_LOCK_REV.
If the lock is lost, or cannot be renewed in time, rosterctl stops the command
and fails.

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
async function withLease(
  context: Context,
  ttlSeconds: number,
  work: (lease: KeptLease, done: AbortSignal) => Promise<void>,
) {
  const lease = await context.client.keepLease(ttlSeconds, { ...context.call, marginRatio: LOSS_MARGIN_RATIO });
  const done = new AbortController();
  try {
    await work(lease, done.signal);
  } finally {
    done.abort();
    await lease.revoke({ timeoutMs: RELEASE_TIMEOUT_MS }).catch(() => {});
  }
}

async function lock(context: Context, args: readonly string[], ttlSeconds: number): Promise<void> {
  if (args.length === 0) {
    const text = 'lock takes a lock name argument and an optional command to execute';
    throw new CommandError(text, Exit.BAD_ARGUMENTS);
  }
  const [name, ...command] = args;
  await withLease(context, ttlSeconds, async (lease, done) => {
    const request = { name: textToByteString(name!), lease: lease.id };
    const { key, header } = await context.client.call(rpcs.lock, request, {
      timeoutMs: Number.POSITIVE_INFINITY,
      ...context.call,
    });
    const revision = header?.revision ?? 0;
    const lost = watchForLoss(context, lease, key, done);
    if (command.length > 0) {
      if (lease.lost.aborted) throw new CommandError('session expired');
      const variables = { ETCD_LOCK_KEY: byteStringToText(key), ETCD_LOCK_REV: String(revision) };
      await execute(context, command, variables, lost, lease.ttlSeconds);
      return;
    }
    const response = await context.client.range({ key }, context.call);
    if (response.kvs.length === 0) throw new CommandError('lock lost on init');
    context.stopWhenOutputCloses();
    printRange(context, response);
    await waitForInterrupt(context, lost);
  });
}

/** Returns a signal that fires when the lease is lost or the holder's key is deleted. Watches the key until `done`. */
function watchForLoss({ client }: Context, lease: KeptLease, key: ByteString, done: AbortSignal): AbortSignal {
  const deleted = new AbortController();
  const bytes = Buffer.from(key, 'latin1');
  const watch = async (): Promise<void> => {
    for (;;) {
      const { kvs, header } = await retryTransient(done, () => client.range({ key }, { signal: done }));
      if (kvs[0]?.lease !== lease.id) return deleted.abort(new Error('its key was deleted'));
      await waitForDeletion(client, bytes, header!.revision + 1, done);
    }
  };
  // If the store does not allow the watch, the lease still reports an expiry or a revocation.
  watch().catch(() => {});
  return AbortSignal.any([lease.lost, deleted.signal]);
}

/** Waits for an interrupt, which is the normal way to exit. Rejects once `lost` fires. */
async function waitForInterrupt(context: Context, lost: AbortSignal): Promise<void> {
  const outcome = await new Promise<'interrupted' | 'lost'>((resolve) => {
    onAbort(context.io.signal, () => resolve('interrupted'));
    onAbort(lost, () => resolve('lost'));
  });
  if (outcome === 'lost') throw new CommandError('session expired');
  context.exitCode = Exit.OK;
}

/**
 * Runs the command until it ends, `lost` fires or rosterctl is interrupted. Rejects with the command's exit code if it
 * is nonzero.
 */
async function execute(
  context: Context,
  command: readonly string[],
  variables: Variables,
  lost: AbortSignal,
  ttlSeconds: number,
): Promise<void> {
  const child = startCommand(context, command, variables, 'ETCD_LOCK_KEY');
  const stoppedForLoss = waitForAbort(lost).then(() => child.terminate(LOSS_GRACE_RATIO * ttlSeconds * 1_000));
  const exit = await Promise.race([child.ended, waitForAbort(context.io.signal), stoppedForLoss]);
  if (lost.aborted) {
    await stoppedForLoss;
    const error = new CommandError(`lost the lock and stopped the command:\n  ${(lost.reason as Error).message}`);
    error.hint = 'its work may be unfinished; to outlast longer outages, raise --ttl';
    throw error;
  }
  // The lock stays held until the command is gone.
  if (context.io.signal.aborted || !exit) return child.terminate(INTERRUPT_GRACE_MS);
  child.release();
  if (exit.kind === 'not started') throw new CommandError(`cannot start the command: ${exit.error.message}`);
  if (exit.kind === 'killed') throw new CommandError('the command was killed');
  if (exit.status !== 0) throw new CommandError(`exit status ${exit.status}`, exit.status);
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
  await withLease(context, SESSION_TTL_SECONDS, async (lease, done) => {
    const request = { name: textToByteString(name), lease: lease.id, value: textToBytes(proposal) };
    const { leader } = await context.client.call(rpcs.campaign, request, {
      timeoutMs: Number.POSITIVE_INFINITY,
      ...context.call,
    });
    printRange(context, await context.client.range({ key: leader!.key }, context.call));
    try {
      await waitForInterrupt(context, watchForLoss(context, lease, leader!.key, done));
    } catch (error) {
      if (error instanceof CommandError) throw new CommandError('elect: session expired');
      throw error;
    }
  });
}
