/** A halted rollout appears in `failing`, `doctor`, the metrics and the renderer's status. */

import { existsSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { nested, put } from '../../../client/kv/txn.ts';
import { runConfd } from '../../../confd/cli/cli.ts';
import { runStatus } from '../../../confd/cli/status-command.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { nestWrites, splitIntoChunks } from '../../../model/nested-writes.ts';
import { formatSubscriberKey } from '../../../model/releases/report.ts';
import { RANGE_KEYS_MAX } from '../../../server/api/monitoring/rollout-problems.ts';
import type { Keys } from '../../model/fleet/keys.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { TestDeployment } from './deployment.ts';
import { buildChange, buildHaltKeys, buildMemberKeys, buildTurnKeys } from './rollout-records.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const WEB = { prefix: '/config/web/', group: 'web' };
const DB = { prefix: '/config/my db/', group: 'db' };

async function readMetric(address: string, name: string): Promise<number> {
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(text)?.[1]);
}

async function setUp() {
  const store = await startEmbedded();
  const [site, client] = [new TestDeployment(store.endpoint), new Client({ endpoints: [store.endpoint] })];
  onTestFinished(async () => {
    client.close();
    await site.close();
    await store.stop();
  });
  const write = async (keys: Keys): Promise<void> => {
    const puts = Object.entries(keys).map(([key, value]) => put(key, Buffer.from(value)));
    for (const batch of splitIntoChunks(puts, 4_000)) await client.txn({ success: nestWrites(batch, 0, nested) });
  };
  const writeChange = async (group: typeof WEB, value: string) =>
    buildChange(group, (await client.put(`${group.prefix}pool`, value)).header!.revision);
  const countHalted = () => readMetric(store.endpoint, 'roster_rollouts_halted');
  return { store, site, write, change: writeChange, countHalted };
}

it('reports halts and abandoned turns until they are resumed or replaced', async () => {
  const { site, write, change, countHalted } = await setUp();
  const [web, db] = [await change(WEB, 'bad'), await change(DB, 'bad')];
  await write(buildTurnKeys(DB, 'db-1', db, true));
  expect(await countHalted()).toBe(0);
  expect(await site.ctl('failing')).toMatchObject({ code: 0, stderr: '' });
  expect(await site.ctl('failing db')).toMatchObject({ code: 0, stderr: '' });

  await write({ ...buildTurnKeys(DB, 'db-2', db, false), ...buildHaltKeys(WEB, 'web-3', web, 'exited\u001b[2J') });
  expect(await countHalted()).toBe(2);
  expect(await site.ctl('failing db')).toMatchObject({
    code: 1,
    stdout: `rollout of db (/config/my db/) on db-2
  halted: db-2 disappeared during its restart
  Change:       a change under "/config/my db/"
  To undo:      restore the previous values of "/config/my db/"
  To continue:  rosterctl config resume '/config/my db/'
`,
  });
  expect((await site.ctl('failing web')).stdout).not.toContain('\u001b');
  expect(JSON.parse((await site.ctl('failing -w json')).stdout)).toMatchObject([
    { kind: 'rollout', name: 'db', prefix: DB.prefix, host: 'db-2' },
    { kind: 'rollout', name: 'web', prefix: WEB.prefix, host: 'web-3' },
  ]);
  expect((await site.ctl('doctor')).stdout).toContain('Warning: halted rollouts: db and web.');

  expect(await site.ctl(['config', 'resume', DB.prefix])).toMatchObject({ code: 0 });
  await change(WEB, 'bad');
  expect(await countHalted()).toBe(1);
  await change(WEB, 'good');
  expect(await countHalted()).toBe(0);
  expect(await site.ctl('failing')).toMatchObject({ code: 0 });
});

it('finds a halt among 10,000 reports, and still counts it when the configuration is too large to compare', async () => {
  const { write, change, countHalted } = await setUp();
  const generateKeys = (count: number, name: (index: number) => string): Keys =>
    Object.fromEntries(Array.from({ length: count }, (_, index) => [name(index), '']));
  await write(generateKeys(10_000, (index) => formatSubscriberKey('/config/api/', `api-${index}`)));
  await write(buildHaltKeys(WEB, 'web-1', await change(WEB, 'bad')));
  expect(await countHalted()).toBe(1);
  await write(generateKeys(RANGE_KEYS_MAX, (index) => `${WEB.prefix}${index}`));
  expect(await countHalted()).toBe(1);
});

it('lists unhealthy members of the groups that the user can read, and reports what it could not read', async () => {
  const { site, write, change } = await setUp();
  await write({
    ...buildMemberKeys(WEB, 'web-1', { state: 'unhealthy', reason: 'failed its checks' }),
    ...buildMemberKeys(WEB, 'web-2', { state: 'waiting' }),
    ...buildHaltKeys(DB, 'db-1', await change(DB, 'bad')),
  });
  expect((await site.ctl('doctor')).stdout).toContain('rollout groups with unhealthy instances: web.');
  for (const line of [
    `user add team:pw --preset viewer --prefix ${WEB.prefix}`,
    'user add guest:pw --preset viewer',
    'user add root:pw',
    'auth enable',
  ])
    expect(await site.ctl(line)).toMatchObject({ code: 0 });
  expect(await site.ctl('failing', {}, 'team:pw')).toMatchObject({
    code: 1,
    stdout: 'rollout of web (/config/web/) on web-1\n  web-1 is unhealthy: it failed its checks\n',
    stderr: expect.stringContaining('covers only the rollouts that the user may read'),
  });
  expect((await site.ctl('failing', {}, 'guest:pw')).stderr).toContain('read permission on /_roster/subscribers/');
  expect((await site.ctl('doctor', {}, 'guest:pw')).stdout).toContain('Note: cannot check all rollouts');
});

it('suspects the last release if no member of a group is healthy', async () => {
  const { site, write } = await setUp();
  const down = { check: 'probe_cmd', release: 2, runs: 2 };
  await write({
    ...buildMemberKeys(WEB, 'web-1', { state: 'restarting', ...down }),
    ...buildMemberKeys(WEB, 'web-2', { state: 'unhealthy', ...down }),
  });
  for (const command of ['failing', `config status ${WEB.prefix}`]) {
    const { stdout } = await site.ctl(command);
    expect(stdout).toContain('web-1 is restarting: probe_cmd is not passing');
    expect(stdout).toContain(`release 2 of ${WEB.prefix}\n  To undo:      rosterctl config rollback ${WEB.prefix}\n`);
  }
  await write(buildMemberKeys(WEB, 'web-2', { state: 'current' }));
  expect((await site.ctl('failing')).code).toBe(0);
});

it('keeps a renderer ready while it waits for its turn, and shows its halt', async () => {
  const { store, site, change, countHalted } = await setUp();
  const start = async (node: string) => {
    const [address, stop, dest] = [
      `127.0.0.1:${await freePort()}`,
      new AbortController(),
      `${site.directory}/${node}.conf`,
    ];
    // Reloading the bad value blocks until the test lets it fail.
    const reload = `grep -q good ${dest} || { touch ${dest}.bad; until test -e ${site.directory}/fail; do sleep 0.05; done; false; }`;
    site.write(`${node}/templates/web.tmpl`, '{{getv "/config/web/pool"}}');
    site.write(
      `${node}/conf.d/web.toml`,
      `[template]\nsrc = "web.tmpl"\ndest = "${dest}"\nkeys = ["/config/web"]\nreload_cmd = "${reload}"\nmax_parallel = 1\nmin_healthy = "1ms"\n`,
    );
    const args = ['--node', store.endpoint, '--confdir', `${site.directory}/${node}`, '--watch', '--node-name', node];
    const onReady = vi.fn();
    const io = { environment: { PATH: process.env.PATH }, log: silentLogger, onReady };
    const exited = runConfd([...args, '--listen', address], stop.signal, io);
    const shutDown = async () => {
      stop.abort();
      await exited;
    };
    onTestFinished(shutDown);
    await vi.waitFor(() => expect(onReady).toHaveBeenCalled(), POLL_OPTIONS);
    return { node, address, end: shutDown, hasTurn: () => existsSync(`${dest}.bad`) };
  };
  const readStatus = async ({ address }: { address: string }) => {
    const texts: string[] = [];
    const print = (text: string) => void texts.push(text);
    return { code: await runStatus(['--listen', address], {}, print, print), printed: texts.join('') };
  };
  const probe = ({ address }: { address: string }) =>
    Promise.all(['ready', 'health'].map(async (path) => (await fetch(`http://${address}/${path}`)).json()));
  const HEALTHY = [{ ready: true, missing: [] }, { health: 'true' }];

  await change(WEB, 'good');
  const hosts = [await start('a'), await start('b')];
  await site.waitForOutput('get --prefix /_roster/subscribers/', /(?:"state":"current".*){2}/s);
  await change(WEB, 'bad');
  await expect.poll(() => hosts.some(({ hasTurn }) => hasTurn()), POLL_OPTIONS).toBe(true);
  let waiting = hosts.find(({ hasTurn }) => !hasTurn())!;
  const expectWaiting = async () => {
    const printed = expect.stringMatching(/conf +waiting for turn /);
    await expect.poll(() => readStatus(waiting), POLL_OPTIONS).toEqual({ code: 0, printed });
    expect(await probe(waiting)).toEqual(HEALTHY);
  };
  await expectWaiting();
  await waiting.end();
  waiting = await start(waiting.node);
  await expectWaiting();
  expect(await readMetric(waiting.address, 'roster_confd_rollouts_halted')).toBe(0);

  site.write('fail', '');
  const printed = expect.stringMatching(/conf +halted .*\n.*the rollout is halted/);
  for (const host of [waiting, hosts.find(({ hasTurn }) => hasTurn())!]) {
    await expect.poll(() => readStatus(host), POLL_OPTIONS).toEqual({ code: 1, printed });
    expect(await readMetric(host.address, 'roster_confd_rollouts_halted')).toBe(1);
  }
  expect(await probe(waiting)).toEqual(HEALTHY);
  expect(await countHalted()).toBe(1);
  expect((await site.ctl('failing web')).stdout).toMatch(/halted: [ab] failed its reload/);
});
