/**
 * Implements `--promote-after`: monitors a canary and either promotes it after a healthy period or aborts it. The
 * canary record is attached to this command's lease, so the canary ends if the command dies.
 */
import type { Command } from 'commander';
import type { ByteString } from '../../../core/util/bytes.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { CanaryWatch } from './canary-watch.ts';
import type { PublishOutcome } from './outcome.ts';
import { endCanary } from './publish.ts';

const LEASE_SECONDS = 15;

export interface AutoPromoteFlags {
  canary?: string;
  promoteAfter?: string;
  check?: string;
  /** False with --no-service. */
  service?: string | false;
}

interface AutoPromoteSettings {
  readonly check: string | undefined;
  readonly service: string | false | undefined;
  readonly periodMs: number;
}

export function addAutoPromoteFlags(command: Command): Command {
  return command
    .option(
      '--promote-after <duration>',
      'promote the canary once it has been healthy this long, such as 10m; otherwise abort it',
    )
    .option('--check <command>', 'with --promote-after: run this shell command every 10s; abort if it fails')
    .option('--service <name>', "with --promote-after: abort if this service fails its health check on a canary's node")
    .option('--no-service', 'with --promote-after: ignore the health checks of services');
}

/** Returns undefined if the flag is not set. Throws a CommandError for an invalid combination of flags. */
export function parseAutoPromoteFlags(flags: AutoPromoteFlags): AutoPromoteSettings | undefined {
  const { canary, promoteAfter: after, check, service } = flags;
  for (const [name, value] of Object.entries({ check, service })) {
    if (value !== undefined && after === undefined)
      throw new CommandError(`--${name} requires --promote-after`, Exit.BAD_ARGUMENTS);
    if (value !== false && value?.trim() === '')
      throw new CommandError(`--${name} must not be empty`, Exit.BAD_ARGUMENTS);
  }
  if (after === undefined) return undefined;
  if (canary === undefined) throw new CommandError('--promote-after requires --canary', Exit.BAD_ARGUMENTS);
  const periodMs = parseDuration(after);
  if (periodMs === undefined || periodMs <= 0)
    throw new CommandError(`--promote-after ${after}: expected a duration such as 10m`, Exit.BAD_ARGUMENTS);
  return { periodMs, check, service };
}

/** `start` must attach the canary to the given lease. Resolves with its outcome. */
export async function autoPromote(
  context: Context,
  prefix: ByteString,
  options: AutoPromoteSettings,
  start: (lease: bigint) => Promise<PublishOutcome | undefined>,
): Promise<PublishOutcome | undefined> {
  const { periodMs } = options;
  const lease = await context.client.keepLease(LEASE_SECONDS, { signal: context.call.signal });
  try {
    const started = await start(lease.id);
    if (started?.kind !== 'canary') return started;
    const bar = new ProgressBar(context.io.stderr, 'canary healthy for');
    const onProgress = (ms: number) => bar.show(ms, periodMs, (valueMs) => `${Math.floor(valueMs / 1_000)}s`);
    const watch = new CanaryWatch(context, { ...options, ...started, prefix, leaseLostSignal: lease.lost, onProgress });
    const { state, problem, hasCrashed } = await watch.waitForVerdict().finally(() => bar.end());
    await endCanary(
      context,
      state,
      problem === undefined ? started.release : state.record.release,
      { known: true },
      hasCrashed,
    );
    if (problem !== undefined) throw new CommandError(sanitizeForTerminal(problem));
    return started;
  } finally {
    await lease.revoke().catch(() => {
      // The lease will expire on its own.
    });
  }
}
