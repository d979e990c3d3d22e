/**
 * `--promote-after`: monitors a canary, and promotes it after a quiet period or aborts it. The canary record is on a
 * lease of this command, so the canary ends if the command dies.
 */
import { type Command, Option } from 'commander';
import type { ByteString } from '../../core/util/bytes.ts';
import { parseDuration } from '../../lib/flags/duration.ts';
import { sleep } from '../../lib/host/wait.ts';
import { type CanaryFailure, canaryFailure } from '../../model/releases/subscribers.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { plural } from '../state/plan.ts';
import { endCanary } from './publish.ts';
import { openReader } from './releases.ts';

const LEASE_SECONDS = 15;
const POLL_MS = 500;

export interface AutoPromoteFlags {
  canary?: string;
  promoteAfter?: string;
  /** The former name of --promote-after. */
  everyoneAfter?: string;
}

interface PromoteAfter {
  /** The name that the user typed, for error messages. */
  readonly flag: string;
  readonly after: string;
}

export function addAutoPromoteFlags(command: Command): Command {
  return command
    .option(
      '--promote-after <duration>',
      'monitor the canary for this long, such as 10m; promote it if healthy or abort it if not ' +
        '(alias: --everyone-after)',
    )
    .addOption(new Option('--everyone-after <duration>').hideHelp());
}

/** Returns undefined if the flag is not set. Throws a CommandError for an invalid combination of flags. */
export function readPromoteAfter({ canary, promoteAfter, everyoneAfter }: AutoPromoteFlags): PromoteAfter | undefined {
  if (promoteAfter !== undefined && everyoneAfter !== undefined) {
    throw new CommandError('--everyone-after is an alias of --promote-after; specify only one', Exit.BAD_ARGUMENTS);
  }
  const after = promoteAfter ?? everyoneAfter;
  if (after === undefined) return undefined;
  const flag = promoteAfter === undefined ? '--everyone-after' : '--promote-after';
  if (canary === undefined) throw new CommandError(`${flag} requires --canary`, Exit.BAD_ARGUMENTS);
  return { flag, after };
}

/** `start` starts the canary on the lease, and returns its release number. */
export async function autoPromote(
  context: Context,
  prefix: ByteString,
  { flag, after }: PromoteAfter,
  start: (lease: bigint) => Promise<number>,
): Promise<void> {
  const quietMs = parseDuration(after);
  if (quietMs === undefined || quietMs <= 0) {
    throw new CommandError(`${flag} ${after}: expected a duration such as 10m`, Exit.BAD_ARGUMENTS);
  }
  const { signal } = context.call;
  const reader = openReader(context);
  const lease = await context.client.keepLease(LEASE_SECONDS, { signal });
  try {
    const release = await start(lease.id);
    const deadline = performance.now() + quietMs;
    for (;;) {
      const state = await reader.readState(prefix);
      if (state.kind !== 'canary' || state.canary.release !== release) {
        throw new CommandError(`another client promoted or aborted the canary for release ${release}`);
      }
      const failure = canaryFailure(state, await reader.readSubscribers(state));
      if (failure?.kind === 'rejected' || performance.now() >= deadline) {
        await endCanary(context, prefix, failure === undefined ? release : state.record.release);
        if (failure === undefined) return;
        throw new CommandError(describeFailure(failure, release, after));
      }
      await sleep(Math.min(POLL_MS, Math.max(deadline - performance.now(), 0)), signal);
      signal.throwIfAborted();
    }
  } finally {
    await lease.revoke().catch(() => {
      // It expires.
    });
  }
}

function describeFailure(failure: CanaryFailure, release: number, after: string): string {
  if (failure.kind === 'rejected') return `${failure.name} rejected release ${release}: ${failure.why}`;
  if (failure.kind === 'no-instances') return `no canary instances remain for release ${release}`;
  const { names } = failure;
  const others = names.length > 1 ? ` and ${plural(names.length - 1, 'other instance')}` : '';
  return `instance ${names[0]}${others} did not apply release ${release} within ${after}`;
}
