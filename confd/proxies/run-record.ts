/** Records which renderer runs a standalone proxy, so that the next one can take over after a crash. */
import { lstat, readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { sleep } from '../../lib/async/wait.ts';
import { replaceStateFile } from '../../lib/files/replace-file.ts';
import { sendSignal } from '../../lib/process/process-group.ts';
import { isRunning, listProcesses, type ProcessInfo, readArguments } from '../../lib/process/process-table.ts';
import { isString, parseObjectOrEmpty } from '../../model/json.ts';
import type { Standalone } from './common/settings.ts';
import { resolvePidFile } from './common/setup.ts';
import { matchRunDirs, RUN_DIR_PREFIX } from './run-directory.ts';

const STOP_MS_MAX = 5_000;
const POLL_MS = 20;

const resolveRecord = (directory: string): string => join(directory, 'proxy.json');

const readRecord = async (directory: string): Promise<Readonly<Record<string, unknown>>> =>
  parseObjectOrEmpty(await readFile(resolveRecord(directory), 'utf8').catch(() => ''));

/** The run directory gets the record too, because the state directory may be full. Never rejects. */
export async function saveRunRecord(stateDir: string, { runDir, tempDir }: Standalone): Promise<void> {
  const text = `${JSON.stringify({ pid: process.pid, runDir, tempDir, stateDir })}\n`;
  await Promise.allSettled([stateDir, runDir].map((directory) => replaceStateFile(resolveRecord(directory), text)));
}

/**
 * Stops the proxy that a killed renderer left behind, which would keep its ports and its old routes. Returns the
 * directories of previous runs, now removed. Rejects with a UsageError if that renderer is still running.
 */
export async function endPreviousRuns(stateDir: string): Promise<string[]> {
  // The renderer starts each proxy as a group leader, with the random directory among its arguments.
  const leaders = listProcesses()
    .filter(({ pid, group }) => pid === group)
    .map((info) => ({ info, command: readArguments(info.pid).join(' ') }));
  const records = [await readRecord(stateDir)];
  for (const directory of new Set(leaders.flatMap(({ command }) => command.match(matchRunDirs()) ?? []))) {
    const isOwn = (await lstat(directory).catch(() => undefined))?.uid === process.geteuid?.();
    const record = isOwn ? await readRecord(directory) : {};
    if (record.stateDir === stateDir) records.push(record);
  }
  const removed: string[] = [];
  for (const { pid, runDir, tempDir } of records) {
    if (!isRunDir(runDir)) continue;
    const proxies = leaders.filter(({ command }) => command.includes(resolvePidFile(runDir))).map(({ info }) => info);
    const owned = proxies.find(({ parent }) => parent === pid);
    // That renderer may be shutting down.
    if (owned !== undefined && !(await waitForExit(owned))) {
      throw new UsageError(`--proxy: the renderer with PID ${Number(pid)} already runs this proxy`);
    }
    for (const leader of proxies) await stopGroup(leader);
    removed.push(...[runDir, tempDir].filter(isRunDir));
  }
  for (const directory of removed) await rm(directory, { recursive: true, force: true }).catch(() => {});
  return removed;
}

const isRunDir = (path: unknown): path is string => isString(path) && basename(path).startsWith(RUN_DIR_PREFIX);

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
