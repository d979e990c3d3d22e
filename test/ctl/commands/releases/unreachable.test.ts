import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { RosterClient } from '../../../../client/app/roster-client.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { formatNodeKey, type NodeRecord, serializeNodeRecord } from '../../../../model/fleet/node-record.ts';
import { DEFAULT_ROOTS } from '../../../../model/fleet/records.ts';
import { CONFIGURATIONS_PREFIX, RELEASES_PREFIX, SUBSCRIBERS_PREFIX } from '../../../../model/releases/prefixes.ts';
import { REPORT_DELAY_MS } from '../../../../model/rollout-status/wait.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../../model/services/hold-marker.ts';
import { READS_PREFIX } from '../../../../model/services/reads.ts';
import { buildChange, buildMemberKeys, buildTurnKeys } from '../../../e2e/fleet/rollout-records.ts';
import { buildInstanceKeys } from '../../../model/fleet/keys.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

const PREFIX = '/config/web/';
const HOLDS = [{ service: 'web', instances: ['b'], since: '2026-01-01T00:00:00Z' }];

let store: EmbeddedStore;
let client: Client;
const ctl = (line: string, user = 'root', options: RunOptions = {}) =>
  rosterctl(['--endpoints', store.endpoint, '--user', `${user}:pw`, ...line.split(' ')], options);

beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
  for (const line of [
    'user add root:pw',
    `user add ci:pw --preset publisher --prefix ${PREFIX} --service web`,
    'user add custom:pw',
    'role add custom',
    'user grant-role custom custom',
    ...['', CONFIGURATIONS_PREFIX, RELEASES_PREFIX, SUBSCRIBERS_PREFIX].map(
      (root) => `role grant-permission custom read ${root}${PREFIX} --prefix`,
    ),
    'auth enable',
    `config publish ${PREFIX} pool=1 -m First`,
  ])
    expect(await ctl(line), line).toMatchObject({ code: 0 });
  await client.put(
    `${MARKERS_PREFIX}web/b`,
    serializeMarker({ writer: 'host-b', leases: { '/services/': '1' }, writtenMs: 1, fixedMs: undefined }),
  );
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
beforeEach(async () => {
  for (const prefix of [READS_PREFIX, SUBSCRIBERS_PREFIX, '/_roster/nodes/', ...DEFAULT_ROOTS])
    await client.delete(prefix, { prefix: true });
});

async function putProcess(node: string, isAlive: boolean, fields: Partial<NodeRecord>): Promise<void> {
  const record = {
    role: 'renderer',
    version: '0.5.0',
    instances: 0,
    services: {},
    uses: [],
    stale: [],
    holds: [],
  } as const;
  await client.put(
    formatNodeKey({ node, process: 'p', isLiveness: false }),
    serializeNodeRecord({ ...record, ...fields }),
  );
  if (isAlive) await client.put(formatNodeKey({ node, process: 'p', isLiveness: true }), '1');
}

const declareReads = (key: string) => client.put(`${READS_PREFIX}web/a`, JSON.stringify({ host: 'a', keys: [key] }));

async function readStatus() {
  const { code, stdout, stderr } = await ctl(`config status ${PREFIX} -w json`, 'ci');
  return { code, held: JSON.parse(stdout).held, lost: JSON.parse(stdout).lost, stderr };
}

it.each([
  ['/config/web/', true],
  ['/config/web/pool', true],
  ['/config/', true],
  ['/config/web', false],
  ['/config/web-admin/', false],
])('links a service that reads %s to the configuration: %s', async (key, isLinked) => {
  await putProcess('proxy', true, { holds: HOLDS });
  await declareReads(key);
  expect(await readStatus()).toMatchObject(isLinked ? { code: 2, held: ['b'] } : { code: 0, stderr: '' });
});

it('links a service through the node record of a lost agent, even if the prefix has no releases', async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  await putProcess('host-b', false, { role: 'agent', reads: { web: ['/config/plain/', PREFIX] } });
  expect(await readStatus()).toMatchObject({ code: 2, held: ['b'] });
  expect(await ctl('config status /config/plain/')).toMatchObject({ code: 2, stderr: expect.stringContaining('held') });
  expect(await ctl('config status /config/unused/')).toMatchObject({ code: 3 });
});

it('lists an instance as held, with one row, if it has also halted its group', async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  await declareReads(PREFIX);
  const group = { prefix: PREFIX, group: 'web' };
  const change = buildChange(group, (await client.getPrefix(PREFIX)).kvs[0]!.mod_revision);
  for (const [key, value] of Object.entries(buildTurnKeys(group, 'b', change, false))) await client.put(key, value);
  expect(JSON.parse((await ctl(`config status ${PREFIX} -w json`)).stdout)).toMatchObject({
    held: ['b'],
    instances: [{ name: 'b', cause: 'halted' }],
  });
});

it('ignores the held instances of other teams in the overview', async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  await putProcess('host-b', false, { role: 'agent', reads: { web: ['/config/other/'] } });
  expect(await ctl('config status', 'ci')).toMatchObject({ code: 0 });
  await declareReads(PREFIX);
  expect(await ctl('config status', 'ci')).toMatchObject({ code: 2 });
});

it.each([
  ['held', HOLDS],
  ['lost', []],
])('lists %s instances under their own configuration in the JSON overview', async (field, holds) => {
  await ctl(`config publish /config/api/ pool=${field} -m Next`);
  await putProcess('proxy', true, { holds });
  await declareReads(PREFIX);
  const readJson = async (line: string) => JSON.parse((await ctl(`${line} -w json`)).stdout);
  const [api, web] = await readJson('config status');
  expect(web).toMatchObject({ [field]: ['b'] });
  expect(api).not.toHaveProperty(field);
  expect(web).toEqual(await readJson(`config status ${PREFIX}`));
});

it('counts an expired instance as held only while a renderer of its service is unreachable', async () => {
  await declareReads(PREFIX);
  await putProcess('other', false, { uses: ['api'] });
  await putProcess('reachable', true, { uses: ['web'] });
  expect(await readStatus()).toMatchObject({ code: 0, stderr: expect.stringMatching(/not reporting.*\n {2}b\n/) });
  await putProcess('proxy', false, { uses: ['web'] });
  expect(await readStatus()).toMatchObject({ code: 2, held: ['b'] });
});

it("only warns about a held instance that may report under its agent's node name, unless it runs under exec", async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  const keys = buildMemberKeys({ prefix: PREFIX, group: 'web' }, 'host-b', { state: 'current' });
  for (const [key, value] of Object.entries(keys)) await client.put(key, value);
  const agent = { role: 'agent', reads: { web: [PREFIX] } } as const;
  await putProcess('host-b', false, { ...agent, details: { meta: {}, checks: [] } });
  expect(await readStatus()).toMatchObject({
    held: undefined,
    lost: ['b'],
    stderr: expect.stringMatching(/not reporting.*\n {2}b\n/),
  });
  await putProcess('host-b', false, agent);
  expect(await readStatus()).toMatchObject({ held: ['b'] });
});

const SILENT = { reporter: 'a', node: 'host-b', state: 'up', reads: PREFIX, isExec: false, isAlive: true } as const;

it.each([
  ['is in use, while another reports under its ID', true, {}],
  ['may report under another name', false, { reporter: 'host-a' }],
  ['may be another port of a reporting process', false, { node: 'host-a' }],
  ['gets no traffic', false, { state: 'maintenance' }],
  ['reads only a layer that the configuration shares', false, { reads: '/config/common/' }],
  ['runs under exec, which may ignore changes', false, { isExec: true }],
  ['is linked only by a dead agent', false, { isAlive: false }],
] as const)('a silent instance that %s gets a warning: %s', async (_, isMissing, fields) => {
  const { reporter, node, state, reads, isExec, isAlive } = { ...SILENT, ...fields };
  await declareReads(PREFIX);
  const details = isExec ? undefined : { meta: {}, checks: [] };
  await putProcess(node, isAlive, { role: 'agent', reads: { web: [reads] }, details });
  const keys = {
    ...buildInstanceKeys('web', 'host-a', { id: 'a' }),
    ...buildInstanceKeys('web', node, { id: 'b', ip: '10.0.0.2', state }),
    ...buildMemberKeys({ prefix: PREFIX, group: 'web' }, reporter, {
      state: 'current',
      stamps: { [PREFIX]: [0, 0], '/config/common/': [0, 0] },
    }),
  };
  for (const [key, value] of Object.entries(keys)) await client.put(key, value);
  expect(/not reporting.*\n {2}b\n/.test((await readStatus()).stderr)).toBe(isMissing);
});

it('counts the instances that have no report, and names them with --all', async () => {
  await declareReads(PREFIX);
  await putProcess('host-b', true, { role: 'agent', reads: { web: [PREFIX] }, details: { meta: {}, checks: [] } });
  for (const [key, value] of Object.entries(buildInstanceKeys('web', 'host-b', { id: 'b' })))
    await client.put(key, value);
  const line = 'Found no report for 1 registered instance.\n';
  expect((await ctl(`config status ${PREFIX}`)).stdout.split('\n').at(-2)).toBe(line.trim());
  expect((await ctl(`config status ${PREFIX} --all`)).stdout).toContain(`${line}  b\n`);
});

it("does not deny the routes of a held instance that no load balancer's report lists", async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  expect((await ctl('route list')).stdout).toBe('No routes are known.\n');
  expect((await ctl('route list http://web.test/')).stdout).toBe('web.test/ matches none of the known routes.\n');
});

it('keeps waiting if the only instance is held, and after it is registered again', async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  await declareReads(PREFIX);
  const timeout = `${REPORT_DELAY_MS + 500}ms`;
  let stderr = '';
  const done = ctl(`config publish ${PREFIX} pool=2 -m Next --wait --timeout ${timeout} -w json`, 'ci', {
    onStderr: (text) => {
      stderr += text;
    },
  });
  await expect.poll(() => stderr).toContain('may be held');
  for (const [key, value] of Object.entries(buildInstanceKeys('web', 'host-b', { id: 'b' })))
    await client.put(key, value);
  const { code, stdout } = await done;
  expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toMatchObject({ rollout: 'timeout', pending: ['b'] });
  expect(code).toBe(1);
});

it.each([
  ['other', ['a', 'b']],
  ['a', ['b']],
  ['host-b', []],
])('after a rollout to an instance that reports as %s, names %j as unconfirmed', async (reporter, lost) => {
  await putProcess('host-b', true, { role: 'agent', reads: { web: [PREFIX] }, details: { meta: {}, checks: [] } });
  const keys = {
    ...buildInstanceKeys('web', 'host-b', { id: 'a', port: 81 }),
    ...buildInstanceKeys('web', 'host-b', { id: 'b' }),
  };
  for (const [key, value] of Object.entries(keys)) await client.put(key, value);
  const config = await new RosterClient(client).config(PREFIX, { instance: reporter });
  onTestFinished(() => config.close());
  const { code, stdout } = await ctl(`config publish ${PREFIX} pool=${reporter} -m Next --wait -w json`, 'ci');
  expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toMatchObject({ rollout: 'complete', lost });
  expect(code).toBe(0);
});

it('warns a user who cannot read the node records, which may hold the only link to a service', async () => {
  expect(await ctl(`config status ${PREFIX}`, 'custom')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('incomplete without read permission on /_roster/nodes/'),
  });
  const denied = ['/_roster/nodes/'];
  expect(JSON.parse((await ctl(`config status ${PREFIX} -w json`, 'custom')).stdout)).toMatchObject({ denied });
  expect(JSON.parse((await ctl('config status -w json', 'custom')).stdout)).toMatchObject([{ denied }]);
  expect(JSON.parse((await ctl(`config status ${PREFIX} -w json`, 'ci')).stdout)).not.toHaveProperty('denied');
});

it.each(['', ' --canary instance=a'])('fails --wait%s if the publisher cannot read some records', async (flag) => {
  await putProcess('host-a', true, { role: 'agent', reads: { api: [PREFIX] } });
  const config = await new RosterClient(client).config(PREFIX, { instance: 'a' });
  onTestFinished(() => config.close());
  const { code, stdout, stderr } = await ctl(
    `config publish ${PREFIX} pool=denied${flag.length} -m Next --wait -w json${flag}`,
    'ci',
  );
  if (flag) await ctl(`config abort ${PREFIX}`, 'ci');
  expect([code, stderr]).toEqual([1, expect.stringContaining('Confirming it requires read permission on:')]);
  expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toMatchObject({
    rollout: 'denied',
    denied: expect.arrayContaining([`${MARKERS_PREFIX}api/`]),
  });
});

it('names a held instance after a canary, without waiting for it', async () => {
  await putProcess('proxy', true, { holds: HOLDS });
  await declareReads(PREFIX);
  const config = await new RosterClient(client).config(PREFIX, { instance: 'a' });
  onTestFinished(() => config.close());
  const line = `config publish ${PREFIX} pool=canary -m Try --canary instance=a --wait -w json`;
  const { code, stdout, stderr } = await ctl(line, 'ci');
  expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toMatchObject({ rollout: 'complete', lost: ['b'] });
  expect({ code, stderr }).toMatchObject({ code: 0, stderr: expect.stringMatching(/not reporting.*\n {2}b\n/) });
  await ctl(`config abort ${PREFIX}`, 'ci');
});

it('reads many services in few requests, and still shows a scoped user its own', async () => {
  const others = Array.from({ length: 200 }, (_, index) => `app${index}`);
  const reads = JSON.stringify({ host: 'a', keys: [PREFIX] });
  await Promise.all([...others, 'web'].map((name) => client.put(`${READS_PREFIX}${name}/a`, reads)));
  await putProcess('proxy', true, { holds: HOLDS });
  // These are more than one response lists for a service.
  const lost = Array.from({ length: 70 }, (_, index) => `lost${index}`);
  const marker = serializeMarker({ writer: 'host-a', leases: { '/services/': '1' }, writtenMs: 1, fixedMs: undefined });
  await Promise.all(lost.map((id) => client.put(`${MARKERS_PREFIX}app7/${id}`, marker)));
  await client.put(`${MARKERS_PREFIX}app150/single`, marker);
  const ranges = vi.spyOn(Client.prototype, 'range');
  onTestFinished(async () => {
    ranges.mockRestore();
    await client.delete(`${MARKERS_PREFIX}app`, { prefix: true });
  });

  const status = JSON.parse((await ctl(`config status ${PREFIX} -w json`)).stdout);
  expect(status.held).toEqual(['b']);
  expect(status.lost.toSorted()).toEqual([...lost, 'single'].sort());
  expect(ranges.mock.calls.length).toBeGreaterThan(0);
  expect(ranges.mock.calls.length).toBeLessThan(others.length / 2);

  // This user sees the other services only in node records.
  const declared = Object.fromEntries(others.slice(0, 50).map((name) => [name, [PREFIX]]));
  await putProcess('host-a', true, { role: 'agent', reads: declared });
  expect(await readStatus()).toMatchObject({
    code: 2,
    held: ['b'],
    lost: undefined,
    stderr: expect.stringContaining('may be incomplete without read permission'),
  });
});
