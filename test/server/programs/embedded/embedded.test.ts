import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { startCluster, startNode } from '../../../../server/programs/embedded/embedded.ts';

describe('an embedded node', () => {
  it('keeps everything in memory, isolated from other nodes in the same process', async () => {
    const before = await readdir('.');
    const nodes = await Promise.all([startNode(), startNode({ dataDir: ':memory:' })]);
    const clients = nodes.map(({ endpoint }) => connect(endpoint));
    for (const [i, client] of clients.entries()) await client.put('a', String(i));
    expect(await Promise.all(clients.map((client) => client.get('a')))).toEqual(['0', '1']);
    // Write enough data to span multiple log files.
    const value = 'x'.repeat(1_000_000);
    for (let i = 0; i < 20; i++) await clients[0]!.put(`big/${i}`, value);
    expect(await clients[0]!.list('big/').toArray()).toHaveLength(20);
    for (const client of clients) client.close();
    await Promise.all(nodes.map((node) => node.stop()));
    expect(await readdir('.')).toEqual(before);
  });

  it('persists data to a directory and accepts roster serve flags', async () => {
    const dataDir = await mkdtemp(join(tmpdir(), 'roster-embedded-'));
    try {
      const first = await startNode({ dataDir, flags: { 'max-request-bytes': 1_000 } });
      const client = connect(first.endpoint);
      await expect(client.put('a', 'x'.repeat(2_000))).rejects.toMatchObject({ code: 'RequestTooLarge' });
      await client.put('a', '1');
      await first.stop();
      const port = Number(first.endpoint.split(':')[1]);
      const second = await startNode({ dataDir, port });
      expect({ endpoint: second.endpoint, value: await client.get('a') }).toEqual({
        endpoint: first.endpoint,
        value: '1',
      });
      client.close();
      await second.stop();
    } finally {
      await rm(dataDir, { recursive: true });
    }
  });

  it('rejects an unknown flag', async () => {
    await expect(startNode({ flags: { 'max-request-byte': 1 } })).rejects.toThrow('max-request-bytes');
  });
});

describe('an embedded cluster', () => {
  it('stays available when one member stops', async () => {
    const cluster = await startCluster();
    const client = connect({ endpoints: cluster.endpoints, timeoutMs: 60_000, dialTimeoutMs: 30_000 });
    await client.put('a', '1');
    const { members } = await client.etcd.memberList();
    expect(members.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
    await cluster.members[0]!.stop();
    // The client does not retry writes automatically, and it may have been connected to the stopped member.
    await expect.poll(() => client.put('a', '2').catch(() => 0)).toBeGreaterThan(0);
    expect(await client.get('a')).toBe('2');
    client.close();
    await cluster.stop();
  });
});
