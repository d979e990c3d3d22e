/** Runs the example scripts as a user does. test/packaging/containers.test.ts runs the Compose example. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { rosterctl } from '../ctl/run-ctl.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';

function startExample(name: string, variables: Record<string, string | number>) {
  const directory = mkdtempSync(join(tmpdir(), 'roster-example-'));
  // The examples must ignore the settings for the user's own cluster.
  const ownCluster = { ETCDCTL_ENDPOINTS: '127.0.0.1:1', ETCDCTL_USER: 'root:secret' };
  const env = { ...process.env, ...ownCluster, ...variables, TMPDIR: directory } as NodeJS.ProcessEnv;
  const child = spawn(`examples/${name}/run.sh`, { env, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  const exited = once(child, 'close').then(([code]) => ({ code, output, leftovers: readdirSync(directory) }));
  const stop = () => {
    child.kill();
    return exited;
  };
  onTestFinished(async () => {
    await stop();
    rmSync(directory, { recursive: true });
  });
  return { readOutput: () => output, exited, stop };
}

it('the nginx example balances between two instances, and stops everything on exit', async (context) => {
  requirePeers(context, 'nginx');
  const ports = { STORE_PORT: await freePort(), PROXY_PORT: await freePort() };
  const example = startExample('nginx', ports);
  const request = async () => (await fetch(`http://127.0.0.1:${ports.PROXY_PORT}/`)).text();
  const listResponders = async () => [...new Set([await request(), await request(), await request()])].sort();
  await expect.poll(example.readOutput, { timeout: 90_000 }).toContain('Press Ctrl-C');
  await expect.poll(listResponders).toEqual(['web-1\n', 'web-2\n']);

  const [, suggestion] = /^ {2}rosterctl (.*)$/m.exec(example.readOutput())!;
  expect(await rosterctl(suggestion!.split(' '))).toMatchObject({ code: 0 });
  await expect.poll(listResponders).toEqual(['web-2\n']);

  expect(await example.stop()).toMatchObject({ code: 0, leftovers: [] });
  await expect(request()).rejects.toThrow();
});

it('the routes example serves two services, and rosterctl confirms it', async (context) => {
  requirePeers(context, 'nginx', 'curl');
  const example = startExample('routes', { STORE_PORT: await freePort(), PROXY_PORT: await freePort() });
  await expect.poll(example.readOutput, { timeout: 90_000 }).toContain('Press Ctrl-C');
  expect(example.readOutput()).toMatch(
    /^shop.localhost +shop +1\/1 +active\n^shop.localhost\/api:strip +api +1\/1 +active$/m,
  );
  const urls = example.readOutput().match(/(?<=curl ).*/g)!;
  expect(execFileSync('curl', ['--silent', '--noproxy', '*', ...urls], { encoding: 'utf8' })).toBe('shop\napi\n');
  expect(await example.stop()).toMatchObject({ code: 0, leftovers: [] });
});

it('the rollout example completes a valid release, and rolls back one that halts', async () => {
  const { code, output, leftovers } = await startExample('rollout', { STORE_PORT: await freePort() }).exited;
  expect(output).toMatch(
    /pool=20.*3 of 3 instances updated.*pool=50.*halted after 0 of 3.*rollback.*3 of 3 instances/s,
  );
  expect({ code, leftovers }, output).toEqual({ code: 0, leftovers: [] });
});

it('an example does not use a server that is already listening on its port', async () => {
  const port = await freePort();
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { code, output } = await startExample('rollout', { STORE_PORT: port }).exited;
  expect({ code, output }).toEqual({ code: 1, output: expect.stringContaining('set STORE_PORT to a free port') });
});
