import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { requireNamespaces } from '../support/namespaces.ts';
import { requirePeers } from '../support/peers.ts';
import { TEST_TIMEOUT_MS } from '../support/timeouts.ts';

const BENCH_MAIN = fileURLToPath(new URL('../../dist/bench/main.js', import.meta.url));

// The values depend on machine speed, so only their presence is checked.
it('npm run bench -- link measures nginx', (context) => {
  requirePeers(context, 'nginx', 'ip');
  requireNamespaces(context, 'net', 'mount', 'pid');
  const args = [BENCH_MAIN, 'link', '--proxies', 'nginx', '--seconds', '1'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: TEST_TIMEOUT_MS });
  expect(status, stdout + stderr).toBe(0);
  expect(stdout.replace(/\d+/g, 'N')).toContain(
    'nginx: N / N / N requests/s; N / N / N µs per request; N / N / N blocked',
  );
});
