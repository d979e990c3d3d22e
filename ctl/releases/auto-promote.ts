/**
 * `--everyone-after`: monitors a canary, and promotes it after a quiet period or aborts it. The canary record is on a
 * lease of this command, so the canary ends if the command dies.
 */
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

export function checkAutoPromote({ canary, everyoneAfter }: { canary?: string; everyoneAfter?: string }): void {
  if (everyoneAfter === undefined || canary !== undefined) return;
  throw new CommandError('--everyone-after needs --canary', Exit.BAD_ARGUMENTS);
}

/** `start` starts the canary on the lease, and returns its release number. */
export async function autoPromote(
  context: Context,
  prefix: ByteString,
  after: string,
  start: (lease: bigint) => Promise<number>,
): Promise<void> {
  const quietMs = parseDuration(after);
  if (quietMs === undefined || quietMs <= 0) {
    throw new CommandError(`--everyone-after ${after}: expected a time such as 10m`, Exit.BAD_ARGUMENTS);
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
        throw new CommandError(`the canary of release ${release} was ended by another client`);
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
  if (failure.kind === 'no-instances') return `no canary instance is left for release ${release}`;
  const { names } = failure;
  return `after ${after}, ${plural(names.length, 'instance')} did not run release ${release}, such as ${names[0]}`;
}
