/** Records which renderer runs a standalone proxy, so that the next one can take over after a crash. */
import { readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { sleep } from '../../lib/async/wait.ts';
import { replaceStateFile } from '../../lib/files/replace-file.ts';
import { sendSignal } from '../../lib/process/process-group.ts';
import { isRunning, listProcesses, type ProcessInfo, readArguments } from '../../lib/process/process-table.ts';
import { isString, parseObjectOrEmpty } from '../../model/json.ts';
import { resolvePidFile } from './common/setup.ts';
import { RUN_DIR_PREFIX } from './run-directory.ts';

const STOP_MS_MAX = 5_000;
const POLL_MS = 20;

const resolveRecord = (stateDir: string): string => join(stateDir, 'proxy.json');

export function saveRunRecord(stateDir: string, runDir: string): Promise<void> {
  return replaceStateFile(resolveRecord(stateDir), `${JSON.stringify({ pid: process.pid, runDir })}\n`);
}

/**
 * Stops the proxy that a killed renderer left behind, which would keep its ports and its old routes. Returns the previous
 * run directory, now removed. Rejects with a UsageError if that renderer is still running.
 */
export async function endPreviousRun(stateDir: string): Promise<string | undefined> {
  const { pid, runDir } = parseObjectOrEmpty(await readFile(resolveRecord(stateDir), 'utf8').catch(() => ''));
  if (!isString(runDir) || !basename(runDir).startsWith(RUN_DIR_PREFIX)) return undefined;
  // The renderer starts each proxy as a group leader, with the random directory among its arguments.
  const leaders = listProcesses().filter(
    (each) => each.pid === each.group && readArguments(each.pid).some((word) => word.includes(resolvePidFile(runDir))),
  );
  const owned = leaders.find(({ parent }) => parent === pid);
  // That renderer may be shutting down.
  if (owned !== undefined && !(await waitForExit(owned))) {
    throw new UsageError(`--proxy: the renderer with PID ${Number(pid)} already runs this proxy`);
  }
  for (const leader of leaders) await stopGroup(leader);
  await rm(runDir, { recursive: true, force: true }).catch(() => {});
  return runDir;
}

async function stopGroup(leader: ProcessInfo): Promise<void> {
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    if (isRunning(leader)) sendSignal(-leader.pid, signal);
    await waitForExit(leader);
  }
}

/** Returns false after a timeout. */
async function waitForExit(target: ProcessInfo): Promise<boolean> {
  const endMs = performance.now() + STOP_MS_MAX;
  while (isRunning(target) && performance.now() < endMs) await sleep(POLL_MS);
  return !isRunning(target);
}
