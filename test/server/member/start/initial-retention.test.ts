import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';

const RETENTION_ENV_VAR = 'ETCD_INITIAL_AUTO_COMPACTION_RETENTION';
const PACKAGED_ENV = { [RETENTION_ENV_VAR]: '24h' };

async function readRetention(url: string): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(/^roster_auto_compaction_retention\{.*\} (\d+)$/m.exec(metrics)?.[1]);
}

async function prepareMember() {
  const directory = mkdtempSync(join(tmpdir(), 'roster-retention-'));
  const [url, peerUrl] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const client = new Client({ endpoints: [url] });
  let server: TestProcess | undefined;
  onTestFinished(async () => {
    client.close();
    await server?.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  });
  async function restart(env: Record<string, string>, ...flags: string[]): Promise<TestProcess> {
    await server?.kill('SIGTERM');
    const urls = [
      ...['listen-client', 'advertise-client'].map((name) => `--${name}-urls=${url}`),
      ...['listen-peer', 'initial-advertise-peer'].map((name) => `--${name}-urls=${peerUrl}`),
    ];
    server = new TestProcess(
      process.execPath,
      [rosterMain, 'serve', `--data-dir=${directory}`, ...urls, ...flags],
      env,
    );
    await server.waitForLog('"msg":"serving clients"');
    return server;
  }
  return { url, peerUrl, client, restart };
}

it.each(['systemd/default/roster', 'docker/Dockerfile', 'docker/executable.Dockerfile'])(
  '%s sets the initial retention variable',
  (file) => {
    const text = readFileSync(new URL(`../../../../packaging/${file}`, import.meta.url), 'utf8');
    expect(text).toMatch(new RegExp(`^ *${RETENTION_ENV_VAR}=24h`, 'm'));
  },
);

it('compacts a new cluster before history fills the quota, even after a restart, unless overridden', async () => {
  const { url, client, restart } = await prepareMember();
  await restart(PACKAGED_ENV);
  const server = await restart(PACKAGED_ENV, '--quota-backend-bytes=1000000', '--quota-compaction-floor=1');
  for (let n = 0; n < 7; n++) await client.put('key', 'x'.repeat(100_000));
  await server.waitForLog('early auto-compaction');
  expect(await readRetention(url)).toBe(24 * 3600);
  await restart(PACKAGED_ENV, '--auto-compaction-mode=revision');
  expect(await readRetention(url)).toBe(0);
});

it("keeps an existing cluster's history, even on a newly joined member", async () => {
  const [first, second] = [await prepareMember(), await prepareMember()];
  await first.restart({});
  await first.restart(PACKAGED_ENV);
  expect(await readRetention(first.url)).toBe(0);
  const body = JSON.stringify({ peerURLs: [second.peerUrl], isLearner: true });
  expect((await fetch(`${first.url}/v3/cluster/member/add`, { method: 'POST', body })).status).toBe(200);
  const cluster = `--initial-cluster=default=${first.peerUrl},b=${second.peerUrl}`;
  await second.restart(PACKAGED_ENV, '--name=b', cluster, '--initial-cluster-state=existing');
  expect(await readRetention(second.url)).toBe(0);
});
