import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../client/index.ts';
import { readProcess } from '../../../lib/process/process-table.ts';
import { requirePeers } from '../../support/peers.ts';
import { type RunningRoster, rosterMain, startRoster } from '../../support/roster.ts';
import { readEnvInteger, scaleRuns } from '../../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { findChildPid, type NginxFixture, startNginx, stopNginx, TestProcess } from './harness.ts';
import { LoadGenerator } from './requests.ts';

/**
 * Each component between the services and nginx fails in turn while clients send requests. With `min_keys`, no request
 * fails.
 */
const SERVICES = 20;
const REQUESTS_MIN = readEnvInteger('ROSTER_OUTAGE_REQUESTS', scaleRuns(1_000));

describe('nginx behind a renderer with min_keys', () => {
  const actors: TestProcess[] = [];
  const services: Server[] = [];
  let store: RunningRoster | undefined;
  let fixture: NginxFixture | undefined;
  let client: Client | undefined;

  beforeAll(async () => {
    for (let i = 0; i < SERVICES; i++) {
      const service = createServer((_, response) => response.end('here'));
      await new Promise<void>((resolve) => service.listen(0, '127.0.0.1', resolve));
      services.push(service);
    }
  });
  afterAll(async () => {
    for (const actor of actors) actor.child.kill('SIGKILL');
    await Promise.all(actors.map((actor) => actor.exited));
    client?.close();
    if (fixture !== undefined) await stopNginx(fixture);
    await store?.stop();
    for (const service of services) service.close();
  });

  const spawnRoster = (...args: string[]): TestProcess => {
    const actor = new TestProcess(process.execPath, [rosterMain, ...args]);
    actors.push(actor);
    return actor;
  };

  it('serves every request through template, store and agent failures', async (context) => {
    const { nginx } = requirePeers(context, 'nginx');
    [store, fixture] = await Promise.all([startRoster(), startNginx(nginx)]);
    const { confDir, folder, upstreams, port } = fixture;
    const { endpoint } = store;
    client = new Client({ endpoints: [endpoint] });
    const master = fixture.nginx.child.pid!;
    const firstWorker = await vi.waitUntil(() => findChildPid(master), WAIT_TIMEOUT_MS);

    const definitions = join(folder, 'services.d');
    const define = (i: number, id = `s${i}`): Promise<void> => {
      const { port: servicePort } = services[i]!.address() as AddressInfo;
      const check = 'check = { tcp = true, interval = "100ms" }';
      return writeFile(
        join(definitions, `${i}.toml`),
        `[[service]]\nname = "web"\nid = "${id}"\nport = ${servicePort}\n${check}\n`,
      );
    };
    await mkdir(definitions);
    for (let i = 0; i < SERVICES; i++) await define(i);
    const startAgent = (): TestProcess =>
      spawnRoster(
        'registrator',
        '--no-docker',
        '--files',
        definitions,
        '--endpoints',
        endpoint,
        '--hostname',
        'road',
        '--ip',
        '127.0.0.1',
        '--allow-loopback',
        '--ttl',
        '2',
      );

    const resource = join(confDir, 'conf.d', 'upstreams.toml');
    await writeFile(resource, `${await readFile(resource, 'utf8')}min_keys = ${SERVICES}\n`);
    const template = join(confDir, 'templates', 'upstreams.hbs');
    const good = `# {{#gets "/services/web/*"}}{{base key}} {{/gets}}\n${await readFile(template, 'utf8')}`;
    await writeFile(template, good);
    const renderer = spawnRoster('confd', '--watch', '--node', endpoint, '--confdir', confDir);

    const countKeys = async (): Promise<number> => (await client!.getPrefix('/services/web/')).kvs.length;
    const isListed = (id: string) => async (): Promise<boolean> =>
      (await readFile(upstreams, 'utf8')).includes(` ${id} `);
    const countErrors = (): number => renderer.stderr.split('"level":"error"').length;
    const expectTemplateError = async (text: string): Promise<void> => {
      const before = countErrors();
      await writeFile(template, text);
      await expect.poll(countErrors).toBeGreaterThan(before);
    };

    let agent = startAgent();
    // The first worker has no servers, and nginx lets it accept connections for another 100 ms after a reload.
    await expect.poll(() => readProcess(firstWorker)).toBeUndefined();
    const load = new LoadGenerator(port, 4);

    await expectTemplateError(`${good}{{#if`);
    await define(0, 'while-broken');
    await expect.poll(isListed('while-broken')).toBe(true);
    await expectTemplateError(`${good}no directive of nginx;\n`);
    await define(1, 'while-refused');
    await expect.poll(isListed('while-refused')).toBe(true);
    await writeFile(template, good);

    await store.kill();
    await define(2, 'while-away');
    await store.start();
    await expect.poll(isListed('while-away')).toBe(true);

    await agent.kill('SIGKILL');
    await expect.poll(countKeys).toBe(0);
    await define(3, 'after-expiry');
    agent = startAgent();
    await expect.poll(isListed('after-expiry')).toBe(true);
    // Held instances count toward min_keys, so the file changes before all instances have registered again.
    await expect.poll(countKeys).toBe(SERVICES);

    await expect.poll(() => load.requestCount).toBeGreaterThan(REQUESTS_MIN);
    await load.stop();
    const errorLog = await readFile(join(folder, 'error.log'), 'utf8');
    expect(load.failures, `of ${load.requestCount} requests\n${errorLog.slice(-3_000)}`).toBe(0);
    expect(renderer.child.exitCode, renderer.stderr).toBeNull();
    await agent.kill('SIGTERM');
  });
});
