import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { expect, it } from 'vitest';
import { RETRIED_FILES } from '../runner/retried-files.ts';

function runFixture(name: string): string {
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    '--config',
    'test/support/runner-tests/fixtures/vitest.config.ts',
    '-t',
    name,
  ];
  const env = { ...process.env, NO_COLOR: '1', ROSTER_TEST_RETRIES: '1' };
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', env });
  expect(status).toBe(1);
  return stdout + stderr;
}

it('reports what a timed-out test or hook was waiting for', () => {
  const output = runFixture('waits').replace(/[\d.]+ s at test\/support\/runner-tests\/fixtures\//g, '');
  expect(output).toContain(
    'Test timed out in 500ms. It was waiting:\n  hangs.ts:8: await never\n  hangs.ts:18: await leaderElected()\n',
  );
  expect(output).toMatch(/Hook timed out in 500ms\. It was waiting:\n(?: .*\n)* {2}hangs\.ts:23: await Promise\.all/);
});

it('kills a test that blocks its process and reports the running function', () => {
  expect(runFixture('spins')).toMatch(/spins has blocked its process for 0\.5 s\n {2}in spin\n/);
});

it('does not retry a file that is not on the list', () => {
  expect(runFixture('second attempt')).toContain('expected 1 to be 2');
});

it('lists only existing files for retries', () => {
  expect(Object.keys(RETRIED_FILES).filter((file) => !existsSync(file))).toEqual([]);
});
