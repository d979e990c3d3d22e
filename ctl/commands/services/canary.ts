/** The `service canary` command: analyzes the instances that another command starts. */
import { spawn } from 'node:child_process';
import { shell } from '../../../core/util/shell-words.ts';
import { describeExit, type Exit } from '../../../lib/process/process-group.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { isOutOfService } from '../../../model/services/catalog.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { CONTAINER_DRAIN_CHANGE, commitChange } from './change.ts';
import { checkNames, formatNameList, quote } from './format.ts';
import { type FleetReadScope, type FleetView, findService, readFleet, readSources } from './read-fleet.ts';
import { waitUntilAdded } from './balancer-waits.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from './wait-until.ts';
import { Analyses, RejectionError } from './analysis.ts';

export async function analyzeCommand(
  context: Context,
  name: string,
  command: readonly [string, ...string[]],
  timeoutMs: number = WAIT_TIMEOUT_MS,
): Promise<void> {
  if (context.globals.format !== 'simple') throw unsupportedFormatError(context.globals.format);
  checkNames(name);
  const scope: FleetReadScope = { services: [name], required: ['instances', 'overrides'], optional: ['failures'] };
  await findService(context, await readFleet(context, scope), name, {});
  const analyses = new Analyses(context);
  let since = 0;
  const listNew = (view: FleetView): InstanceStatus[] => {
    const keys = new Set(view.records.flatMap(({ key, pair }) => (pair.mod_revision > since ? key : [])));
    const instances = view.services[0]?.instances ?? [];
    return instances.filter(
      ({ instance, keys: own }) => instance && !isOutOfService(instance) && own.some((key) => keys.has(key)),
    );
  };
  try {
    since = (await analyses.open(name, true)) || (await readSources(context, scope)).revision;
    await analyses.judge(async (step) => {
      await runToEnd(step, command);
      const started = await waitUntil(step, scope, timeoutMs, (view) => {
        const result = listNew(view).map(({ id }) => id);
        const reason = `no instance of ${quote(name)} has started, restarted or been resumed`;
        return result.length > 0 ? { state: 'done', result } : { state: 'pending', reason };
      });
      await waitUntilAdded(step, name, started, timeoutMs);
    });
  } catch (error) {
    if (error instanceof RejectionError)
      error.hint = await withdraw(context, name, listNew(await readFleet(context, scope)));
    throw error;
  } finally {
    await analyses.close();
  }
}

/** A rejection stops the command, which would otherwise go on to replace the baseline. */
async function runToEnd({ io }: Context, [program, ...args]: readonly [string, ...string[]]): Promise<void> {
  // It stays in this process group, so that it can prompt on the terminal.
  const child = spawn(program, args, { stdio: 'inherit', env: io.env, signal: io.signal });
  const exit = await new Promise<Exit>((resolve) => {
    child.on('error', (error) => resolve({ kind: 'not started', error }));
    child.once('exit', (status, signal) =>
      resolve(signal ? { kind: 'killed', signal } : { kind: 'exited', status: status ?? 1 }),
    );
  });
  if (exit.kind === 'not started') {
    const { code, message } = exit.error;
    throw new CommandError(
      `cannot run ${quote(program)}: ${code === 'ENOENT' ? 'command not found' : sanitizeForTerminal(message)}`,
    );
  }
  if (exit.kind === 'exited' && exit.status === 0) return;
  throw new CommandError(
    `the command failed (${describeExit(exit)}), so any instances that it started were not judged`,
  );
}

/** Resolves with a hint that says what has become of the canaries. */
async function withdraw(
  context: Context,
  name: string,
  canaries: readonly InstanceStatus[],
): Promise<string | undefined> {
  if (canaries.length === 0) return undefined;
  const ids = canaries.map(({ id }) => id);
  try {
    await commitChange(context, canaries, CONTAINER_DRAIN_CHANGE, {});
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return `${formatNameList(ids)} may still receive traffic: ${error.message}`;
  }
  const resume = shell`rosterctl service canary ${[name]} -- rosterctl service resume ${[name, ...ids]}`;
  return `drained ${formatNameList(ids)}; after a fix, run: ${resume}`;
}
