/** What `/ready`, `/health` and `route list` say while a load balancer's proxy or renderer fails. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { PROXY_NAMES, type ProxyName } from '../../../confd/proxies/proxies.ts';
import { sendSignal } from '../../../lib/process/process-group.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually, type Store } from './balancer.ts';

const HOST = 'web.localhost';

async function openBalancer(proxy: ProxyName, name: string = proxy, store?: Store) {
  const balancer = new Balancer(proxy, undefined, name);
  onTestFinished(() => balancer.close());
  await balancer.open(store);
  const address = `127.0.0.1:${await freePort()}`;
  const get = (path: string) =>
    fetch(`http://${address}${path}`).then(async (response) => `${response.status} ${await response.text()}`, String);
  const readStatus = async (): Promise<string | undefined> =>
    (JSON.parse(await balancer.ctl('route', 'list', 'web', '-w', 'json')) as { status: string }[])[0]?.status;
  return { balancer, get, readStatus, flags: ['--listen', address] };
}

function listDescendants(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
  return children.map(Number).flatMap((child) => [child, ...listDescendants(child)]);
}

/** Returns a function that resumes the processes. */
function freeze(pids: readonly number[]): () => void {
  const signalAll = (signal: NodeJS.Signals): void => {
    for (const pid of pids) sendSignal(pid, signal);
  };
  signalAll('SIGSTOP');
  onTestFinished(() => signalAll('SIGCONT'));
  return () => signalAll('SIGCONT');
}

async function serveAnotherSite(port: number): Promise<() => void> {
  const server = createServer((_, response) => response.end('Welcome'));
  await eventually(() => once(server.listen(port), 'listening').then(() => 'listening', String)).toBe('listening');
  const close = (): void => server.close().closeAllConnections();
  onTestFinished(close);
  return close;
}

describe.for(PROXY_NAMES)('%s', (proxy) => {
  it('is ready for as long as its proxy answers with routes', async (context) => {
    requirePeers(context, proxy);
    const { balancer, get, readStatus, flags } = await openBalancer(proxy);
    await balancer.register('web/1', [HOST]);
    await balancer.stopStore();
    balancer.launch(flags);
    await eventually(() => get('/health')).toContain('the proxy is unreachable');
    expect(await get('/ready')).toMatch(/^503/);
    await balancer.startStore();
    await eventually(() => get('/ready')).toMatch(/^200/);
    expect(await balancer.ask(HOST)).toBe('web');

    const answers = new Set<string>();
    for (let change = 0; change < 3; change++) {
      await balancer.register(`new-${change}/1`, [`new-${change}.localhost`]);
      await eventually(async () => {
        answers.add(await get('/ready'));
        return balancer.ask(`new-${change}.localhost`).catch(String);
      }).toBe(`new-${change}`);
    }
    expect([...answers]).toEqual([expect.stringMatching(/^200/)]);

    await eventually(readStatus).toBe('active');
    const resume = freeze(listDescendants(balancer.renderer!.pid!));
    await eventually(() => get('/ready')).toMatch(/^503.*an answer from the proxy/);
    expect(await get('/health')).toMatch(/^200.*the proxy is unreachable: timed out/);
    await eventually(readStatus).toMatch(/pending|not served/);
    resume();
    await eventually(() => get('/ready')).toMatch(/^200/);
    await eventually(readStatus).toBe('active');

    await balancer.stopRenderer();
    await balancer.stopStore();
    balancer.launch(flags);
    await eventually(() => get('/ready')).toMatch(/^200/);
    expect(await balancer.ask(HOST)).toBe('web');
  });
});

it('is not ready while another server has the port of its proxy', async (context) => {
  requirePeers(context, 'nginx');
  const { balancer, get, readStatus, flags } = await openBalancer('nginx');
  await balancer.register('web/1', [HOST]);
  await balancer.start(flags);
  const pid = balancer.renderer!.pid!;
  const resume = freeze([pid]);
  for (const each of listDescendants(pid)) sendSignal(each, 'SIGKILL');
  const close = await serveAnotherSite(balancer.httpPort);
  resume();
  await eventually(() => get('/ready')).toMatch(/^503.*a running proxy/);
  const answers = new Set<string>();
  await eventually(async () => {
    answers.add((await get('/ready')).slice(0, 3));
    return readStatus();
  }).toContain('not served');
  expect([...answers]).toEqual(['503']);
  close();
  await eventually(() => get('/ready')).toMatch(/^200/);
});

it("tells a packaged proxy's default site from its saved routes", async (context) => {
  requirePeers(context, 'haproxy');
  const { balancer, get, flags } = await openBalancer('haproxy');
  const dest = join(balancer.directory, 'haproxy.cfg');
  await writeFile(dest, '# The default site\n');
  await mkdir(join(balancer.confDir, 'conf.d'), { recursive: true });
  const resource = `[template]\nsrc = "routes.tmpl"\ndest = "${dest}"\nproxy = "haproxy"\n`;
  await writeFile(join(balancer.confDir, 'conf.d/routes.toml'), resource);
  const start = (): (() => Promise<void>) => {
    const stop = new AbortController();
    const settings = [`--confdir=${balancer.confDir}`, `--route-probe-port=${balancer.httpPort}`, ...flags];
    const running = runConfd(['--watch', `--node=${balancer.store.endpoint}`, ...settings], stop.signal, {
      environment: {},
    });
    const finish = async (): Promise<void> => {
      stop.abort();
      await running;
    };
    onTestFinished(finish);
    return finish;
  };
  const stopProxy = await serveAnotherSite(balancer.httpPort);
  await balancer.stopStore();
  const stopRenderer = start();
  await eventually(() => get('/ready')).toBe(`503 ${JSON.stringify({ ready: false, missing: [dest] })}\n`);
  await balancer.startStore();
  await eventually(() => get('/ready')).toMatch(/^200/);

  await stopRenderer();
  await balancer.stopStore();
  start();
  await eventually(() => get('/ready')).toMatch(/^200/);
  stopProxy();
  await eventually(() => get('/ready')).toMatch(/^503.*an answer from the proxy/);
});

it('names a frozen or broken renderer, and forgets a stopped one', async (context) => {
  requirePeers(context, 'haproxy');
  const { balancer: second, readStatus } = await openBalancer('haproxy', 'lb2');
  const { balancer: first } = await openBalancer('haproxy', 'lb1', second.store);
  await second.register('web/1', [HOST]);
  await Promise.all([first.start(), second.start()]);
  await eventually(readStatus).toBe('active');

  const resume = freeze([first.renderer!.pid!]);
  await eventually(() => first.readReport()).toBeUndefined();
  // The renderer's other records have leases of their own.
  await eventually(readStatus).toBe('active on lb2; unknown on lb1');
  await eventually(() => second.ctl('failing')).toMatch(/lb1.*unreachable/s);
  resume();
  await eventually(readStatus).toBe('active');

  await first.stopRenderer();
  expect(await readStatus()).toBe('active');

  await mkdir(join(first.confDir, 'templates'), { recursive: true });
  await writeFile(join(first.confDir, 'templates/routes.tmpl'), '{{if}}');
  first.launch(['--confdir', first.confDir]);
  await eventually(readStatus).toBe('update failed on lb1; active on lb2');
});
