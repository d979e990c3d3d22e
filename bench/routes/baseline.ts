/**
 * Times a proxy's own check and reload, without Roster. The configuration is opaque: whole copies of the state directory
 * are swapped, including any files that the rendered file refers to.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, lstatSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { buildNginxFlags } from './application.ts';
import { type BenchmarkedProxy, STATE_DIRECTORY } from './proxies.ts';
import { type GoalProxy, TRIAL_DIRECTORY } from './trial.ts';
import type { Waiter } from './waits.ts';

interface Commands {
  readonly fileName: string;
  /** The file's path follows these. */
  readonly checkArgs: readonly string[];
  readonly reloadSignal: NodeJS.Signals;
}

/** As in confd/proxies. */
const COMMANDS: Readonly<Record<GoalProxy, Commands>> = {
  nginx: {
    fileName: 'nginx.conf',
    checkArgs: [...buildNginxFlags('check'), '-t', '-q', '-c'],
    reloadSignal: 'SIGHUP',
  },
  haproxy: { fileName: 'haproxy.cfg', checkArgs: ['-c', '-f'], reloadSignal: 'SIGUSR2' },
};

const PREVIOUS_STATE = join(TRIAL_DIRECTORY, 'state-previous');
const CURRENT_STATE = join(TRIAL_DIRECTORY, 'state-current');

function copyState(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
}

function findRenderedFile(name: string): string {
  const paths = readdirSync(STATE_DIRECTORY, { recursive: true, encoding: 'utf8' }).filter(
    (path) => basename(path) === name,
  );
  if (paths.length !== 1) throw new Error(`expected one ${name} in the state directory, but found ${paths.length}`);
  return join(STATE_DIRECTORY, paths[0]!);
}

/** Call this before the new route is added. */
export function savePreviousState(): void {
  copyState(STATE_DIRECTORY, PREVIOUS_STATE);
}

/** Removes the route of `newHost` from the running proxy, and adds it again. Leaves the renderer suspended. */
export async function measureBaseline(
  name: GoalProxy,
  proxy: BenchmarkedProxy,
  wait: Waiter,
  newHost: string,
): Promise<{ checkMs: number; reloadMs: number }> {
  const { fileName, checkArgs, reloadSignal } = COMMANDS[name];
  await wait.untilSettled();
  process.kill(proxy.controllerPid, 'SIGSTOP');
  const mainPid = proxy.listPids()[0]!;
  const reload = (): boolean => process.kill(mainPid, reloadSignal);
  const args = [...checkArgs, findRenderedFile(fileName)];
  copyState(STATE_DIRECTORY, CURRENT_STATE);

  copyState(PREVIOUS_STATE, STATE_DIRECTORY);
  reload();
  await wait.untilRemoved(newHost);
  await wait.untilSettled();

  copyState(CURRENT_STATE, STATE_DIRECTORY);
  const startMs = performance.now();
  execFileSync(name, args, { stdio: ['ignore', 'ignore', 'pipe'], timeout: wait.timeoutMs });
  const checkMs = performance.now() - startMs;
  return { checkMs, reloadMs: await wait.timeUntilServed(newHost, reload) };
}
