import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { Rollout } from '../../../client/rollout/rollout.ts';
import { type Logger, silentLogger } from '../../../lib/log/log.ts';
import { formatGroupPrefix, SECTIONS, type Section } from '../../../model/rollouts/records.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';

const PREFIX = '/config/shop/';
const POLICY = { maxParallel: { amount: 1, unit: 'instances' }, minHealthyMs: 1, healthyDeadlineMs: 600_000 } as const;

function connect(store: { endpoint: string; stop(): Promise<void> }): Client {
  const client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  return client;
}

async function publish(client: Client, pool: string) {
  const { header } = await client.put(`${PREFIX}pool`, pool);
  return { id: pool, payload: pool, origin: { revision: header!.revision, releases: {}, canaries: [] } };
}

function reportHealthy(rollout: Rollout<string>): void {
  rollout.noteStarted();
  rollout.noteHealth(true);
}

async function startGroup(client: Client, size: number, log = silentLogger): Promise<Rollout<string>[]> {
  const offer = await publish(client, '10');
  const group: Rollout<string>[] = [];
  for (let index = 0; index < size; index++) {
    const names = { group: 'shop', instance: `shop-${index}`, prefixes: [PREFIX] };
    const rollout = new Rollout<string>(client, { ...names, policy: POLICY, log, onRestart: () => {} });
    onTestFinished(() => rollout.close());
    await rollout.start(offer, { kept: offer, isRunning: true, interpret: async () => undefined });
    reportHealthy(rollout);
    group.push(rollout);
  }
  await expect.poll(() => group.every(({ state }) => state.outlook?.stable)).toBe(true);
  return group;
}

describe.for(['etcd', 'etcd-oldest'] as const)('on %s', (peer) => {
  it('restarts instances one at a time, and keeps the tickets of those that wait', async (context) => {
    const client = connect(await startEtcd(requirePeers(context, peer)[peer]));
    const group = await startGroup(client, 3);
    const offer = await publish(client, '20');
    for (const rollout of group) rollout.offer(offer);

    const listTickets = async () =>
      (await client.getPrefix('/_roster/subscribers/')).kvs.filter(({ key }) => key.includes('/queue/'));
    const pending = new Set(group);
    while (pending.size > 0) {
      const findRestarting = () => [...pending].filter(({ target }) => target === '20');
      await expect.poll(findRestarting).toHaveLength(1);
      await expect.poll(listTickets).toHaveLength(pending.size - 1);
      for (const { version } of await listTickets()) expect(version).toBe(1);
      const [restarting, ...others] = findRestarting();
      expect(others).toEqual([]);
      pending.delete(restarting!);
      reportHealthy(restarting!);
    }
  });
});

it('logs and backs off while its writes have no effect, and continues once they do', async () => {
  const client = connect(await startNode());
  const warnings: string[] = [];
  const log: Logger = { ...silentLogger, warn: (fields) => void warnings.push(JSON.stringify(fields)) };
  const [rollout] = (await startGroup(client, 1, log)) as [Rollout<string>];
  const offer = await publish(client, '20');
  const txn = client.txn.bind(client);
  const attemptsMs: number[] = [];
  client.txn = (request, options) => {
    if (!request.success?.some(({ request_put }) => request_put?.key.includes('/queue/'))) return txn(request, options);
    if (warnings.length > 0) attemptsMs.push(performance.now());
    return txn({}, options);
  };
  rollout.offer(offer);

  await expect.poll(() => attemptsMs.length).toBeGreaterThanOrEqual(3);
  expect(attemptsMs[2]! - attemptsMs[0]!).toBeGreaterThan(150);
  expect(warnings).toEqual([expect.stringContaining('no progress')]);
  client.txn = txn;
  await expect.poll(() => rollout.target).toBe('20');
});

it('continues one instance at a time after the store has expired every lease, as etcd does after a freeze', async () => {
  const client = connect(await startNode());
  const group = await startGroup(client, 2);
  const offer = await publish(client, '20');
  for (const rollout of group) rollout.offer(offer);
  const directory = formatGroupPrefix({ prefix: PREFIX, group: 'shop' });
  const list = async (section: Section) => (await client.getPrefix(directory + SECTIONS[section])).kvs;
  await expect.poll(async () => [(await list('alive')).length, (await list('queue')).length]).toEqual([1, 1]);
  const findRestarted = () => group.filter(({ target }) => target === '20');
  await expect.poll(findRestarted).toHaveLength(1);

  const [marker] = await list('alive');
  await client.leaseRevoke(marker!.lease);
  await expect.poll(async () => [...(await list('alive')), ...(await list('halts'))]).toHaveLength(1);
  expect(await list('halts')).toEqual([]);
  expect(findRestarted()).toHaveLength(1);
  reportHealthy(findRestarted()[0]!);
  await expect.poll(findRestarted).toHaveLength(2);
});
