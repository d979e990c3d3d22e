import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { requireNamespaces } from '../support/namespaces.ts';
import { requirePeers } from '../support/peers.ts';
import { byTier } from '../support/tier.ts';
import { TEST_TIMEOUT_MS } from '../support/timeouts.ts';

const BENCH_MAIN = fileURLToPath(new URL('../../dist/bench/main.js', import.meta.url));

const runRoutes = (...args: string[]) =>
  spawnSync(process.execPath, [BENCH_MAIN, 'routes', ...args], { encoding: 'utf8', timeout: TEST_TIMEOUT_MS });

describe('npm run bench -- routes', () => {
  // The values depend on machine speed, so only their presence is checked.
  const rows = [
    ['haproxy', '--https', 'HAProxy N | N HTTPS | - | - | N | N | N | N | N'],
    ['traefik', '--hosts', 'Traefik N | N | N | N | - | N | N | - | -'],
    ['traefik', '--https', 'Traefik N | N HTTPS | - | - | N | N | N | - | -'],
    ['nginx', '--hosts', 'nginx N | N | N | N | - | N | N | N | N'],
    ['caddy', '--hosts', 'Caddy N | N | N | N | - | N | N | - | -'],
  ] as const;
  it.for(byTier({ ci: rows.slice(0, 2), soak: [...rows] }))('measures %s with %s', ([proxy, flag, row], context) => {
    requirePeers(context, proxy, 'nginx', 'wrk', 'ip', 'openssl');
    requireNamespaces(context, 'net', 'mount', 'pid');
    const { status, stdout, stderr } = runRoutes('--proxies', proxy, flag, '3', '--rounds', '1');
    expect(status, stdout + stderr).toBe(0);
    const shape = stdout.replace(/\d[\d.,]*/g, 'N').replace(/ +/g, ' ');
    expect(shape).toContain(`| ${row} |`);
  });

  it.each([
    ['--proxies', 'envoy', 'unknown name "envoy" in --proxies'],
    ['--hosts', '10,many', '--hosts must be an integer from 1'],
    ['--rounds', '0', '--rounds must be an integer from 1'],
  ])('rejects %s %s', (flag, value, message) => {
    expect(runRoutes(flag, value)).toMatchObject({ status: 2, stderr: expect.stringContaining(message) });
  });
});
