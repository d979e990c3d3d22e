import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { NodeReporter } from '../../../client/presence/node-reporter.ts';
import { pruneNodeRecords } from '../../../client/presence/prune-nodes.ts';
import type { TxnRequest } from '../../../core/wire/messages.ts';
import { silentLogger } from '../../../lib/host/log.ts';
import { formatNodeKey, NODES_PREFIX, type NodeRecord, serializeNodeRecord } from '../../../model/fleet/node-record.ts';
import { LEFTOVERS_MAX } from '../../../model/pruning.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startRoster } from '../../support/roster.ts';
import { interceptTxn } from './intercept.ts';

async function setUp() {
  const store = await startRoster();
  const client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  async function addRecord(node: string, process: string, fields: Partial<NodeRecord> = {}): Promise<string> {
    const key = formatNodeKey({ node, process, isLiveness: false });
    const record = { version: '0.3.0', instances: 0, services: {}, uses: [], stale: [], holds: [] };
    const { ID: lease } = await client.leaseGrant(3_600);
    await client.put(key, serializeNodeRecord({ role: 'agent', ...record, ...fields }), { lease });
    return key;
  }
  const addRecords = (count: number, node: string) =>
    Promise.all(Array.from({ length: count }, (_, index) => addRecord(node, `agent-${index}`)));
  const listKeys = async (prefix: string) => (await client.getPrefix(prefix)).kvs.map(({ key }) => key);
  return { endpoint: store.endpoint, client, addRecord, addRecords, listKeys };
}

function startReporter(client: Client, node: string): NodeReporter {
  const reporter = new NodeReporter(client, { node, role: 'agent', identity: '', log: silentLogger });
  reporter.begin();
  return reporter;
}

it('keeps the oldest records of unreachable processes, and those of live processes and publishing renderers', async () => {
  const { client, addRecord, addRecords, listKeys } = await setUp();
  await addRecords(LEFTOVERS_MAX, 'old');
  await addRecords(20, 'new');
  const renderer = await addRecord('new', 'renderer', { uses: ['web'] });
  const live = await addRecord('new', 'live');
  await client.put(`${live}/alive`, '1');

  await using _reporter = startReporter(client, 'starting');

  await expect.poll(() => listKeys(`${NODES_PREFIX}new/`)).toEqual([live, `${live}/alive`, renderer]);
  expect(await listKeys(`${NODES_PREFIX}old/`)).toHaveLength(LEFTOVERS_MAX);
});

it('keeps the details of every node, and one record for each marker of an exec', async () => {
  const { client, addRecord, addRecords, listKeys } = await setUp();
  await addRecords(LEFTOVERS_MAX, 'old');
  const details = { meta: { rack: 'a' }, checks: [] };
  await addRecord('host', 'agent-1', { details });
  const agent = await addRecord('host', 'agent-2', { details });
  for (const id of [1, 2]) {
    const marker = serializeMarker({ leases: {}, writer: `worker/job/${id}`, writtenMs: 1 });
    await client.put(`${MARKERS_PREFIX}job/${id}`, marker);
  }
  const execs: string[] = [];
  for (const [index, name] of ['job', 'job', 'job', 'web'].entries())
    execs.push(await addRecord('worker', `exec-${index}`, { instances: 1, services: { [name]: 1 } }));

  await pruneNodeRecords(client, 'starting');

  expect(await listKeys(`${NODES_PREFIX}host/`)).toEqual([agent]);
  expect(await listKeys(`${NODES_PREFIX}worker/`)).toEqual([execs[1], execs[2]]);
});

it('keeps the record of a process that reconnects during the round', async () => {
  const { client, addRecord, addRecords, listKeys } = await setUp();
  await addRecords(LEFTOVERS_MAX, 'old');
  await addRecord('new', 'dead');
  const key = await addRecord('new', 'returning');
  const readsRecord = ({ success = [] }: Partial<TxnRequest>) => success.some((op) => op.request_range?.key === key);

  await pruneNodeRecords(
    interceptTxn(client, readsRecord, () => client.put(`${key}/alive`, '1')),
    'starting',
  );

  expect(await listKeys(`${NODES_PREFIX}new/`)).toEqual([key, `${key}/alive`]);
});

it('prunes only its own node if it has no permission for the others, and assumes that instances are held', async () => {
  const { endpoint, addRecord, addRecords } = await setUp();
  await addRecords(LEFTOVERS_MAX + 20, 'own');
  const exec = await addRecord('own', 'exec', { instances: 1, services: { job: 1 } });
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
