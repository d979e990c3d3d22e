/**
 * Times a proxy's own check and reload, without Roster. The configuration is opaque: whole copies of the run directory
 * are swapped, including any files that the rendered file refers to.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, lstatSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readArguments } from '../../lib/process/process-table.ts';
import { buildNginxFlags } from './application.ts';
import type { BenchmarkedProxy } from './proxies.ts';
import { type BaselineProxy, TRIAL_DIRECTORY } from './trial.ts';
import type { Waiter } from './waits.ts';

interface Commands {
  /** The file's path follows these. */
  readonly checkArgs: readonly string[];
  readonly reloadSignal: NodeJS.Signals;
}

/** As in confd/proxies. */
const COMMANDS: Readonly<Record<BaselineProxy, Commands>> = {
  nginx: {
    checkArgs: [...buildNginxFlags('check'), '-t', '-q', '-c'],
    reloadSignal: 'SIGHUP',
  },
  haproxy: { checkArgs: ['-c', '-f'], reloadSignal: 'SIGUSR2' },
};

const PREVIOUS_STATE = join(TRIAL_DIRECTORY, 'state-previous');
const CURRENT_STATE = join(TRIAL_DIRECTORY, 'state-current');

function copyState(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
}

/** The proxy's command line names it. */
const findRenderedFile = (proxy: BenchmarkedProxy): string =>
  readArguments(proxy.listPids()[0]!)
    .join(' ')
    .match(/\S+\/(?:nginx\.conf|haproxy\.cfg)/)![0];

/** Call this before the new route is added. */
export function savePreviousState(proxy: BenchmarkedProxy): void {
  copyState(dirname(findRenderedFile(proxy)), PREVIOUS_STATE);
}

/** Removes the route of `newHost` from the running proxy, and adds it again. Leaves the renderer suspended. */
export async function measureBaseline(
  name: BaselineProxy,
  proxy: BenchmarkedProxy,
  wait: Waiter,
  newHost: string,
): Promise<{ checkMs: number; reloadMs: number }> {
  const { checkArgs, reloadSignal } = COMMANDS[name];
  await wait.untilSettled();
  process.kill(proxy.controllerPid, 'SIGSTOP');
  const mainPid = proxy.listPids()[0]!;
  const reload = (): boolean => process.kill(mainPid, reloadSignal);
  const file = findRenderedFile(proxy);
  const runDir = dirname(file);
  const args = [...checkArgs, file];
  copyState(runDir, CURRENT_STATE);

  copyState(PREVIOUS_STATE, runDir);
  reload();
  await wait.untilRemoved(newHost);
  await wait.untilSettled();

  copyState(CURRENT_STATE, runDir);
  const startMs = performance.now();
  execFileSync(name, args, { stdio: ['ignore', 'ignore', 'pipe'], timeout: wait.timeoutMs });
  const checkMs = performance.now() - startMs;
  return { checkMs, reloadMs: await wait.timeUntilServed(newHost, reload) };
}
