import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { type RunningCluster, type RunningMember, startCluster } from '../../../support/roster.ts';
import { type Json, V2TestClient } from './v2-client.ts';

let cluster: RunningCluster;
let client: Client;
let v2Clients: V2TestClient[];

beforeAll(async () => {
  cluster = await startCluster(3);
  client = new Client({ endpoints: cluster.endpoints });
  v2Clients = cluster.endpoints.map((endpoint, i) => new V2TestClient(`m${i + 1}`, endpoint));
});
afterAll(async () => {
  client?.close();
  for (const side of v2Clients ?? []) side.close();
  await cluster?.stop();
});

const TIMEOUT_MS = 60_000;

async function sendForm(v2: V2TestClient, method: string, path: string, body?: string): Promise<Json> {
  return JSON.parse((await v2.keys({ method, path, ...(body === undefined ? {} : { body }) })).text) as Json;
}

/**
 * Retries `action` until `isDone` accepts its result. Also retries errors, which occur while the cluster has no leader.
 */
async function eventually<T>(action: () => Promise<T>, isDone: (result: T) => boolean): Promise<T> {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    const result = await action().catch((error: unknown) => error as T);
    if (!(result instanceof Error) && isDone(result)) return result;
    if (Date.now() > deadline) throw new Error(`it did not come to it: ${JSON.stringify(result)}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

async function findLeaderIndex(): Promise<number> {
  for (const [i, endpoint] of cluster.endpoints.entries()) {
    const status = await client.status(endpoint).catch(() => undefined);
    if (status !== undefined && status.leader === status.header!.member_id) return i;
  }
  return -1;
}

const waitForLeader = () => eventually(findLeaderIndex, (leader) => leader >= 0);

/** Calls `run` with the leader and the other two members. `run` must kill the leader, which is restarted afterward. */
async function withoutLeader(run: (member: RunningMember, survivors: V2TestClient[]) => Promise<void>): Promise<void> {
  const leaderIndex = await waitForLeader();
  const member = cluster.members[leaderIndex]!;
  await run(
    member,
    v2Clients.filter((_, i) => i !== leaderIndex),
  );
  await member.start();
}

describe('v2 on three members', () => {
  it('a write through any member is visible to quorum reads through the others', async () => {
    for (const [i, side] of v2Clients.entries()) {
      const written = await sendForm(side, 'PUT', `/through/${i}`, `value=${i}`);
      expect(written).toMatchObject({ action: 'set', node: { value: `${i}` } });
      for (const other of v2Clients)
        expect(await sendForm(other, 'GET', `/through/${i}?quorum=true`)).toMatchObject({ node: written.node as Json });
    }
    const conflict = await Promise.all(
      v2Clients.map((side, i) => sendForm(side, 'PUT', '/through/one?prevExist=false', `value=${i}`)),
    );
    expect(conflict.filter(({ action }) => action === 'create')).toHaveLength(1);
    expect(conflict.filter(({ errorCode }) => errorCode === 105)).toHaveLength(2);
  });

  it('a watch on one member receives writes made through another', async () => {
    const waits = await Promise.all(v2Clients.map((side) => side.wait('/told?wait=true&recursive=true')));
    await sendForm(v2Clients[0]!, 'POST', '/told', 'value=1');
    for (const wait of waits) expect(await wait.waitUntil(() => wait.ended)).toBe(true);
    expect(waits.map(({ lines }) => lines)).toEqual(v2Clients.map(() => waits[0]!.lines));
    expect(waits[0]!.lines).toMatchObject([{ action: 'create', node: { value: '1' } }]);
  });

  it('every member reports the same leader', async () => {
    const leaderIndex = await waitForLeader();
    const responses = await Promise.all(v2Clients.map((side) => side.sendRequest('GET', '/v2/stats/leader')));
    expect(responses.map(({ status }) => status)).toEqual(v2Clients.map((_, i) => (i === leaderIndex ? 200 : 403)));
    const { leader, followers } = JSON.parse(responses[leaderIndex]!.text) as { leader: string; followers: object };
    expect(Object.keys(followers)).toHaveLength(2);
    for (const side of v2Clients) {
      expect(JSON.parse((await side.sendRequest('GET', '/v2/members/leader')).text)).toMatchObject({ id: leader });
    }
    expect((await v2Clients[0]!.sendRequest('GET', '/v2/machines')).text.split(', ').sort()).toEqual(
      cluster.endpoints.map((endpoint) => `http://${endpoint}`).sort(),
    );
  });

  it('events, TTLs and compare-and-swap survive a leader change', { timeout: 4 * TIMEOUT_MS }, async () => {
    await withoutLeader(async (leader, survivors) => {
      const [one, two] = survivors as [V2TestClient, V2TestClient];
      const wait = await one.wait('/over?wait=true&recursive=true&stream=true');
      const v3KeyWatch = await one.wait('/over-v3?wait=true');
      await sendForm(one, 'PUT', '/over/dir?dir=true&ttl=3');
      await sendForm(one, 'PUT', '/over/dir/a', 'value=1');
      await sendForm(one, 'PUT', '/over/dir/b/c', 'value=1');
      await sendForm(one, 'PUT', '/over/gone', 'value=1&ttl=3');
      const { node } = (await sendForm(one, 'PUT', '/over/swap', 'value=1')) as { node: { modifiedIndex: number } };
      await leader.kill();
      const swap = () => sendForm(two, 'PUT', `/over/swap?prevIndex=${node.modifiedIndex}`, 'value=2');
      // The first attempt may have succeeded, but the swap must not happen twice.
      const settled = await eventually(swap, ({ action, errorCode }) => action !== undefined || errorCode === 101);
      expect(settled).toMatchObject(
        settled.action === undefined ? { errorCode: 101 } : { action: 'compareAndSwap', node: { value: '2' } },
      );
      const endpoint = two.baseUrl.slice('http://'.length);
      await eventually(
        () => client.put('/over-v3', 'by v3', { endpoint }),
        () => true,
      );
      expect(await v3KeyWatch.waitUntil(() => v3KeyWatch.ended, TIMEOUT_MS)).toBe(true);
      expect(v3KeyWatch.lines).toMatchObject([{ action: 'set', node: { value: 'by v3' } }]);

      const listExpirations = () => wait.lines.filter(({ action }) => action === 'expire');
      expect(await wait.waitUntil(() => listExpirations().length >= 2, TIMEOUT_MS)).toBe(true);
      expect(
        listExpirations()
          .map((line) => (line.node as Json).key)
          .sort(),
      ).toEqual(['/over/dir', '/over/gone']);
      expect(wait.lines.map(({ action }) => action).filter((action) => action === 'compareAndSwap')).toHaveLength(1);
      for (const side of survivors) {
        expect(await sendForm(side, 'GET', '/over?quorum=true')).toMatchObject({
          node: { nodes: [{ key: '/over/swap' }] },
        });
      }
      wait.close();
    });
  });

  it('an expired directory and its contents are removed in one revision', async () => {
    const events = client.watch('/over/dir', { prefix: true, start_revision: 1 });
    const deletes = new Map<string, number>();
    for await (const item of events) {
      if (!('events' in item)) continue;
      for (const { type, kv } of item.events) if (type === 1) deletes.set(kv!.key, item.revision);
      if (deletes.size >= 2) break;
    }
    expect([...deletes.keys()].sort()).toEqual(['/over/dir/a', '/over/dir/b/c']);
    expect(new Set(deletes.values()).size).toBe(1);
  });

  it('POST loses no acknowledged value across a leader change', { timeout: 4 * TIMEOUT_MS }, async () => {
    const acknowledged = new Map<string, string>();
    await withoutLeader(async (leader, survivors) => {
      let stopped = false;
      const post = async (side: V2TestClient, clientId: number) => {
        for (let i = 0; !stopped; i++) {
          const value = `${clientId}.${i}`;
          const { node } = (await sendForm(side, 'POST', '/queue', `value=${value}`).catch(() => ({}))) as {
            node?: { key: string; value: string };
          };
          if (node !== undefined) acknowledged.set(node.key, node.value);
        }
      };
      const posting = Promise.all(
        Array.from({ length: 10 }, (_, clientId) => post(survivors[clientId % 2]!, clientId)),
      );
      await eventually(
        async () => acknowledged.size,
        (size) => size > 50,
      );
      await leader.kill();
      const before = acknowledged.size;
      await eventually(
        async () => acknowledged.size,
        (size) => size > before + 50,
      );
      stopped = true;
      await posting;
    });
    for (const side of v2Clients) {
      const { node } = (await sendForm(side, 'GET', '/queue?quorum=true&sorted=true')) as {
        node: { nodes: { key: string; value: string }[] };
      };
      const found = new Map(node.nodes.map(({ key, value }) => [key, value]));
      for (const [key, value] of acknowledged) expect(found.get(key)).toBe(value);
      expect(new Set(found.values()).size).toBe(found.size);
    }
  });
});
