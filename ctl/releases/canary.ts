/**
 * `--everyone-after`: watches the programs that try a release, and publishes it for everyone after a quiet time, or for
 * nobody. The trial is on a lease of this command, so it ends with it.
 */
import { takesPart } from '../../client/config/canary.ts';
import { type ByteString, byteStringToUtf8 } from '../../core/util/bytes.ts';
import { parseDuration } from '../../lib/flags/duration.ts';
import { sleep } from '../../lib/host/wait.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { plural } from '../state/plan.ts';
import { type Program, programsOf } from './programs.ts';
import { configurationOf } from './releases.ts';

const LEASE_SECONDS = 15;
const LOOK_MS = 500;

export const withoutCanary = (): CommandError =>
  new CommandError('--everyone-after needs --canary, which says who is first', Exit.BAD_ARGUMENTS);

export interface TrialSteps {
  /** Returns the number of the release; its key gets the lease. */
  begin(lease: bigint): Promise<number>;
  /** Publishes a release for everyone: the one that was tried, or the one of the others. */
  end(release: number): Promise<unknown>;
}

export async function holdCanary(
  context: Context,
  prefix: ByteString,
  after: string,
  steps: TrialSteps,
): Promise<void> {
  const quietMs = parseDuration(after);
  if (quietMs === undefined || quietMs <= 0) {
    throw new CommandError(`--everyone-after ${after}: expected a time such as 10m`, Exit.BAD_ARGUMENTS);
  }
  const { signal } = context.call;
  const lease = await context.client.keepLease(LEASE_SECONDS, { signal });
  try {
    const release = await steps.begin(lease.id);
    const until = performance.now() + quietMs;
    for (;;) {
      const { canary, record } = await configurationOf(context, prefix);
      if (canary?.release !== release) {
        throw new CommandError(`the trial of release ${release} was ended by somebody else`);
      }
      const programs = await programsOf(context, prefix);
      const trying = programs.filter((program) => takesPart(canary, byteStringToUtf8(prefix), program));
      const isOver = performance.now() >= until;
      const fault = faultOf(trying, release, isOver && after);
      if (fault !== undefined) {
        await steps.end(record!.release);
        throw new CommandError(fault);
      }
      if (isOver) {
        await steps.end(release);
        return;
      }
      await sleep(Math.min(LOOK_MS, Math.max(until - performance.now(), 0)), signal);
      signal.throwIfAborted();
    }
  } finally {
    await lease.revoke().catch(() => {
      // It expires.
    });
  }
}

/** Why nobody should get the release. `after`: the time that is over, or false. */
function faultOf(programs: readonly Program[], release: number, after: string | false): string | undefined {
  const refusing = programs.find(({ refuses }) => refuses?.release === release);
  if (refusing !== undefined) return `${refusing.name} refuses release ${release}: ${refusing.refuses!.why}`;
  if (after === false) return undefined;
  const late = programs.filter(({ runs }) => runs !== release);
  if (programs.length === 0) return `no program was left to try release ${release}`;
  if (late.length === 0) return undefined;
  return `after ${after}, ${plural(late.length, 'program')} did not run release ${release}, such as ${late[0]!.name}`;
}
