import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type RunningCluster, rosterctlMain, startCluster } from '../support/roster.ts';
import { byTier } from '../support/tier.ts';

/**
 * Publishes releases while members, publishers and applications are killed. Within each release, the options `a`, `b`
 * and `c` have the same value.
 */
const PREFIX = '/config/web/';
const ROUNDS = byTier({ ci: 3, soak: 24 });
const WATCHER_SCRIPT = fileURLToPath(new URL('release-watcher.mjs', import.meta.url));

let cluster: RunningCluster;
const children = new Set<ChildProcess>();
/** The latest value that each instance saw. `mixedStates` collects the states that match no release. */
const latestValues = new Map<string, string>();
const mixedStates: string[] = [];

beforeAll(async () => {
  cluster = await startCluster(3);
});
afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  await cluster?.stop();
});

function start(script: string, args: readonly string[]): { child: ChildProcess; gone: Promise<number | null> } {
  const child = spawn(process.execPath, [script, ...args], { stdio: ['ignore', 'pipe', 'ignore'] });
  children.add(child);
  const exited = new Promise<number | null>((resolve) => {
    child.once('close', (code) => {
      children.delete(child);
      resolve(code);
    });
  });
  return { child, gone: exited };
}

function startInstances(group: number): ChildProcess {
  const names = Array.from({ length: 5 }, (_, i) => `web-${group}-${i}`);
  const { child } = start(WATCHER_SCRIPT, [cluster.endpoints.join(','), PREFIX, ...names]);
  createInterface({ input: child.stdout! }).on('line', (line) => {
    const { instance, value } = JSON.parse(line);
    if (value.a !== value.b || value.b !== value.c) mixedStates.push(line);
    latestValues.set(instance, value.a);
  });
  return child;
}

/** Runs `config publish` and kills it after `killMs`. Resolves with its exit code, or null if it was killed. */
async function publish(args: readonly string[], killMs?: number): Promise<number | null> {
  const flags = ['--endpoints', cluster.endpoints.join(','), '--command-timeout', '60s', '--dial-timeout', '60s'];
  const { child, gone } = start(rosterctlMain, [...flags, 'config', 'publish', ...args]);
  child.stdout!.resume();
  const timer = killMs === undefined ? undefined : setTimeout(() => child.kill('SIGKILL'), killMs);
  const code = await gone;
  clearTimeout(timer);
  return code;
}

it('no instance ever sees a partial release, regardless of which process is killed', async () => {
  const assignAll = (n: number) => ['a', 'b', 'c'].map((name) => `${name}=${n}`);
  expect(await publish([PREFIX, ...assignAll(0), '-m', 'first'])).toBe(0);
  const groups = [0, 1, 2, 3].map(startInstances);
  await expect.poll(() => latestValues.size).toBe(20);

  for (let n = 1; n <= ROUNDS; n++) {
    const member = cluster.members[n % 3]!;
    const isDown = n % 2 === 0;
    if (isDown) await member.kill();
    groups[n % 4]!.kill('SIGKILL');
    // Kill the command at a point ranging from startup to after completion, then retry it.
    await publish([PREFIX, ...assignAll(n), '-m', `${n}`, '--canary', '25%'], (1_200 * n) / ROUNDS);
    groups[n % 4] = startInstances(n % 4);
    if (isDown) await member.start();
    // The canary may or may not have started. Either way, publish this release to all instances.
    const canary = `${PREFIX}@${n + 1}`;
    if ((await publish([canary, '-m', 'for everyone'])) !== 0)
      expect(await publish([PREFIX, ...assignAll(n), '-m', `${n}`])).toBe(0);
    await expect.poll(() => [...new Set(latestValues.values())]).toEqual([String(n)]);
  }
  expect(mixedStates).toEqual([]);
});
