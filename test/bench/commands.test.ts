import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { TEST_TIMEOUT_MS } from '../support/timeouts.ts';

const BENCH_MAIN = fileURLToPath(new URL('../../dist/bench/main.js', import.meta.url));

// The values depend on machine speed, so only their presence is checked.
it('compares commands with service list', () => {
  const args = ['commands', '--services', '3', '--rounds', '1', '--commands', 'route list,apply'];
  const { status, stdout, stderr } = spawnSync(process.execPath, [BENCH_MAIN, ...args], {
    encoding: 'utf8',
    timeout: TEST_TIMEOUT_MS,
  });
  expect(status, stdout + stderr).toBe(0);
  const shape = stdout.replace(/\d[\d.,]*/g, 'N').replace(/ +/g, ' ');
  for (const name of ['service list', 'route list', 'apply'])
    expect(shape).toContain(`| N | ${name} | N | N | N | N |`);
});
