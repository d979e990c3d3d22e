/**
 * Runs the outage simulator from the command line. Seeds are deterministic, so a failure can be replayed with `--seed`.
 */
import { execFile } from 'node:child_process';
import { copyFile, mkdtemp, readFile, rm, symlink } from 'node:fs/promises';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { byTier, TIER } from '../../support/tier.ts';
import { applyPatch } from '../cluster/patch-loader.ts';
import { BUGS } from './bugs.ts';
import { listScripts } from './scripts/check-scripts.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

let buildDir: string;

beforeAll(async () => {
  buildDir = await mkdtemp(join(tmpdir(), 'roster-outages-'));
  // Skip type checking, which `npm run check` covers.
  const options = ['--noCheck', '--outDir', buildDir, '--tsBuildInfoFile', join(buildDir, '.tsbuildinfo')];
  const tsc = join(ROOT, 'node_modules', '.bin', 'tsc');
  await promisify(execFile)(tsc, ['-p', join(ROOT, 'test', 'simulation', 'outages', 'tsconfig.json'), ...options]);
  await copyFile(join(ROOT, 'package.json'), join(buildDir, 'package.json'));
  await symlink(join(ROOT, 'node_modules'), join(buildDir, 'node_modules'));
});
afterAll(() => rm(buildDir, { recursive: true, force: true }));

function simulate(...args: string[]): Promise<{ code: unknown; output: string }> {
  const main = join(buildDir, 'test', 'simulation', 'outages', 'main.js');
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [main, '--workers', String(availableParallelism()), ...args],
      { cwd: ROOT },
      (error, stdout, stderr) => resolve({ code: error === null ? 0 : error.code, output: stdout + stderr }),
    );
  });
}

describe('a script', () => {
  it.each(listScripts())('%s produces its expected trace', async (name) => {
    expect(await simulate('--script', name)).toEqual({ code: 0, output: '1 passed, 0 failed\n' });
  });
});

describe('the outage simulator', { timeout: byTier({ ci: 600_000, soak: 3_600_000 }) }, () => {
  it('finds no violations in the first outage seeds', async () => {
    const seeds = byTier({ ci: 25, soak: 300 });
    expect(await simulate('--seeds', String(seeds))).toEqual({ code: 0, output: `${seeds} passed, 0 failed\n` });
  });

  it('finds no violations in the first rollout seeds', async () => {
    const seeds = byTier({ ci: 25, soak: 1_000 });
    const result = await simulate('--scenario', 'rollouts', '--seeds', String(seeds));
    expect(result).toEqual({ code: 0, output: `${seeds} passed, 0 failed\n` });
  });

  it('finds no violations in the first reload seeds', async () => {
    const seeds = byTier({ ci: 25, soak: 1_000 });
    const result = await simulate('--scenario', 'reloads', '--seeds', String(seeds));
    expect(result).toEqual({ code: 0, output: `${seeds} passed, 0 failed\n` });
  });

  it('finds no violations in the first route seeds', async () => {
    const seeds = byTier({ ci: 25, soak: 300 });
    const result = await simulate('--scenario', 'routes', '--seeds', String(seeds));
    expect(result).toEqual({ code: 0, output: `${seeds} passed, 0 failed\n` });
  });

  it.runIf(TIER === 'soak')(
    'needs at most 12 times as many requests to roll out to 10 times as many instances',
    async () => {
      const countRequests = async (instances: number) => {
        const { code, output } = await simulate('--scenario', 'rollouts', '--instances', String(instances));
        expect(code, output).toBe(0);
        return Number(/(\d+) requests/.exec(output)![1]);
      };
      expect((await countRequests(1_000)) / (await countRequests(100))).toBeLessThanOrEqual(12);
    },
  );

  it('can plant every bug', async () => {
    for (const patch of BUGS.flatMap(({ patches }) => patches)) {
      const text = await readFile(join(buildDir, `${patch.file}.js`), 'utf8');
      expect(applyPatch(text, patch)).not.toBe(text);
    }
  });

  // One bug from each scenario shows that the simulator can fail.
  const bugs = BUGS.filter(
    ({ name }) =>
      TIER === 'soak' ||
      ['keeps-replaced', 'full-store-restarts-all', 'skips-check', 'owners-stay-local'].includes(name),
  );
  it.each(bugs)('detects the $name bug with the $checker check', async ({ name, checker }) => {
    const { code, output } = await simulate('--bug', name, '--seeds', '50');
    expect(output).toMatch(new RegExp(`^seed \\d+ failed at [\\d.]+ s, ${checker}: `));
    expect(code).toBe(1);
  });
});
