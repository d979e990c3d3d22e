import { hostname } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { connect } from '../../../client/index.ts';
import { NodeReporter } from '../../../client/presence/node-reporter.ts';
import { pruneNodeRecords } from '../../../client/presence/prune-nodes.ts';
import type { TxnRequest } from '../../../core/wire/messages.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { formatNodeKey, NODES_PREFIX, type NodeRecord, serializeNodeRecord } from '../../../model/fleet/node-record.ts';
import { LEFTOVERS_MAX, RECENT_PROCESSES_MAX } from '../../../model/pruning.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { interceptTxn } from './intercept.ts';

const DETAILS = { meta: { rack: 'a' }, checks: [] };
const OLDEST = LEFTOVERS_MAX - RECENT_PROCESSES_MAX;

async function setUp() {
  const store = await startEmbedded();
  const client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  async function addRecord(node: string, process: string, fields: Partial<NodeRecord> = {}): Promise<string> {
    const key = formatNodeKey({ node, process, isLiveness: false });
    const record = { version: '0.5.0', instances: 0, services: {}, uses: [], stale: [], holds: [] };
    const { ID: lease } = await client.leaseGrant(3_600);
    await client.put(key, serializeNodeRecord({ role: 'agent', ...record, ...fields }), { lease });
    return key;
  }
  const addRecords = (count: number, node: string) =>
    Promise.all(Array.from({ length: count }, (_, index) => addRecord(node, `agent-${index}`)));
  const listKeys = async (prefix: string) => (await client.getPrefix(prefix)).kvs.map(({ key }) => key);
  const addMarker = (name: string, fields: { writer: string; node?: string }) =>
    client.put(MARKERS_PREFIX + name, serializeMarker({ leases: {}, writtenMs: 1, ...fields }));
  return { endpoint: store.endpoint, client, addRecord, addRecords, addMarker, listKeys };
}

function startReporter(client: Client, node: string): NodeReporter {
  const reporter = new NodeReporter(client, { node, role: 'agent', identity: '', log: silentLogger });
  reporter.begin();
  return reporter;
}

it('keeps the oldest and newest records of unreachable processes, and those of live processes and publishing renderers', async () => {
  const { client, addRecord, addRecords, listKeys } = await setUp();
  await addRecords(OLDEST, 'old');
  await addRecords(20, 'new');
  const renderer = await addRecord('new', 'renderer', { uses: ['web'] });
  const live = await addRecord('new', 'live');
  await client.put(`${live}/alive`, '1');
  await addRecords(RECENT_PROCESSES_MAX, 'recent');

  await using _reporter = startReporter(client, 'starting');

  await expect.poll(() => listKeys(`${NODES_PREFIX}new/`)).toEqual([live, `${live}/alive`, renderer]);
  expect(await listKeys(`${NODES_PREFIX}old/`)).toHaveLength(OLDEST);
  expect(await listKeys(`${NODES_PREFIX}recent/`)).toHaveLength(RECENT_PROCESSES_MAX);
});

it('keeps the records of processes that failed after the leftovers had accumulated', async () => {
  const { client, addRecord, addRecords, listKeys } = await setUp();
  await addRecords(OLDEST, 'old');
  await addRecord('failed', 'restarted');
  await addRecords(3 * RECENT_PROCESSES_MAX, 'leftover');
  const failed = [await addRecord('failed', 'new', { details: DETAILS }), await addRecord('failed', 'restarted')];

  await pruneNodeRecords(client, 'starting');

  expect(await listKeys(`${NODES_PREFIX}failed/`)).toEqual(failed);
  expect(await listKeys(`${NODES_PREFIX}leftover/`)).toHaveLength(RECENT_PROCESSES_MAX - failed.length);
});

it('keeps the latest details of a node only while it has markers or a running process', async () => {
  const { endpoint, client, addRecord, addRecords, addMarker, listKeys } = await setUp();
  await addRecords(OLDEST, 'old');
  const needed = ['agent', 'exec', 'remote', 'running', hostname()];
  for (const node of [...needed, 'unused'])
    for (const process of ['agent-1', 'agent-2']) await addRecord(node, process, { details: DETAILS });
  await addMarker('web/1', { writer: 'agent' });
  await addMarker('web/2', { writer: 'exec/web/2' });
  await addMarker('web/3', { writer: 'cluster', node: 'remote' });
  await client.put(`${await addRecord('running', 'renderer')}/alive`, '1');
  const app = connect({ endpoints: [endpoint] });
  onTestFinished(() => app.close());
  await app.register('web', { id: '4', address: '10.0.0.1', port: 80, hold: true });
  await addRecords(RECENT_PROCESSES_MAX, 'recent');

  await pruneNodeRecords(client, 'starting');

  const agents = (await listKeys(NODES_PREFIX)).filter((key) => /agent-/.test(key) && !/\/(old|recent)\//.test(key));
  expect(agents).toEqual(needed.map((node) => formatNodeKey({ node, process: 'agent-2', isLiveness: false })).sort());
});

it('keeps the details of every node while the marker of an older application has no node', async () => {
  const { client, addRecord, addRecords, addMarker, listKeys } = await setUp();
  await addRecords(OLDEST, 'old');
  await addRecord('host', 'agent-1', { details: DETAILS });
  const agent = await addRecord('host', 'agent-2', { details: DETAILS });
  await addMarker('web/1', { writer: 'program/web/1' });
  await addRecords(RECENT_PROCESSES_MAX, 'recent');

  await pruneNodeRecords(client, 'starting');

  expect(await listKeys(`${NODES_PREFIX}host/`)).toEqual([agent]);
});

it('keeps one record for each marker of an exec', async () => {
  const { client, addRecord, addRecords, addMarker, listKeys } = await setUp();
  await addRecords(OLDEST, 'old');
  for (const id of [1, 2]) await addMarker(`job/${id}`, { writer: `worker/job/${id}` });
  const execs: string[] = [];
  for (const [index, name] of ['job', 'job', 'job', 'web'].entries())
    execs.push(await addRecord('worker', `exec-${index}`, { instances: 1, services: { [name]: 1 } }));
  await addRecords(RECENT_PROCESSES_MAX, 'recent');

  await pruneNodeRecords(client, 'starting');

  expect(await listKeys(`${NODES_PREFIX}worker/`)).toEqual([execs[1], execs[2]]);
});

it('keeps the record of a process that reconnects during the round', async () => {
  const { client, addRecord, addRecords, listKeys } = await setUp();
  await addRecords(OLDEST, 'old');
  await addRecord('new', 'dead');
  const key = await addRecord('new', 'returning');
  const readsRecord = ({ success = [] }: Partial<TxnRequest>) => success.some((op) => op.request_range?.key === key);
  await addRecords(RECENT_PROCESSES_MAX, 'recent');

  await pruneNodeRecords(
    interceptTxn(client, readsRecord, () => client.put(`${key}/alive`, '1')),
    'starting',
  );

  expect(await listKeys(`${NODES_PREFIX}new/`)).toEqual([key, `${key}/alive`]);
});

it('prunes only its own node if it has no permission for the others, and assumes that instances are held', async () => {
  const { endpoint, addRecord, addRecords } = await setUp();
  await addRecords(OLDEST + 20, 'own');
  const exec = await addRecord('own', 'exec', { instances: 1, services: { job: 1 } });
  for (let index = 0; index < RECENT_PROCESSES_MAX; index++) await addRecord('own', `recent-${index}`);
  for (const line of [
    'user add root:pw',
    'user grant-role root root',
    'role add node',
    `role grant-permission node --prefix readwrite ${NODES_PREFIX}own/`,
    'user add node:pw',
    'user grant-role node node',
    'auth enable',
  ]) {
    expect(await rosterctl(line.split(' '), { env: { ETCDCTL_ENDPOINTS: endpoint } }), line).toMatchObject({ code: 0 });
  }
  const limited = new Client({ endpoints: [endpoint], user: 'node', password: 'pw' });
  onTestFinished(() => limited.close());

  await using _reporter = startReporter(limited, 'own');

  const countDead = async () =>
    (await limited.getPrefix(`${NODES_PREFIX}own/`)).kvs.filter(({ key }) => /-\d{1,3}$/.test(key)).length;
  await expect.poll(countDead).toBe(LEFTOVERS_MAX);
  expect(await limited.get(exec)).toBeDefined();
});
