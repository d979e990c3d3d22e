import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { requireNamespaces } from '../support/namespaces.ts';
import { requirePeers } from '../support/peers.ts';
import { TEST_TIMEOUT_MS } from '../support/timeouts.ts';

const BENCH_MAIN = fileURLToPath(new URL('../../dist/bench/main.js', import.meta.url));

const runOutages = (...args: string[]) =>
  spawnSync(process.execPath, [BENCH_MAIN, 'outages', ...args], { encoding: 'utf8', timeout: TEST_TIMEOUT_MS });

describe('npm run bench -- outages', () => {
  // The counts depend on machine speed, so they are not checked.
  it('runs a scenario through nginx and HAProxy', (context) => {
    requirePeers(context, 'nginx', 'haproxy', 'ip');
    requireNamespaces(context, 'net', 'mount', 'pid');
    const { status, stdout, stderr } = runOutages('--scenarios', 'drain', '--systems', 'roster');
    expect(status, stdout + stderr).toBe(0);
    expect(stdout).toMatch(/drain, Roster: nginx \d+ of [1-9]\d* failed.*; HAProxy \d+ of [1-9]\d* failed/);
    expect(stdout).toContain('| Instance drained |');
    expect(stdout).not.toContain('did not recover');
  });

  it.each([
    ['--scenarios', 'flood', 'unknown name "flood" in --scenarios'],
    ['--parallel', '0', '--parallel must be an integer from 1'],
  ])('rejects %s %s', (flag, value, message) => {
    expect(runOutages(flag, value)).toMatchObject({ status: 2, stderr: expect.stringContaining(message) });
  });
});
