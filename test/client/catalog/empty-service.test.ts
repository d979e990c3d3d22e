import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';

it('a list with instances is not replaced by an empty one', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'roster-empty-'));
  const snapshot = join(folder, 'web.json');
  const node = await startNode();
  const client = connect({ endpoints: [node.endpoint], dialTimeoutMs: 500 });
  const last = async () => {
    const web = await client.resolve('web', { snapshot, keepMs: 0 });
    web.close();
    return { source: web.source, ids: web.value.map(({ id }) => id) };
  };
  const saved = () => readFile(snapshot, 'utf8');
  try {
    // A file that cannot be used is not what the program should start with.
    await writeFile(snapshot, 'damaged');
    expect(await last()).toEqual({ source: 'store', ids: [] });
    await expect.poll(saved).toContain('"layers"');
    await client.put('/services/web/a', '10.0.0.1:80');
    expect(await last()).toEqual({ source: 'store', ids: ['a'] });
    await expect.poll(saved).toContain('10.0.0.1:80');
    await client.delete('/services/web/a');
    expect(await last()).toEqual({ source: 'store', ids: [] });
    await node.stop();
    // The list with an instance stays, because an outage can empty the store.
    expect(await last()).toEqual({ source: 'snapshot', ids: ['a'] });
    await rm(snapshot);
    await expect(last()).rejects.toMatchObject({ kind: 'unreachable' });
  } finally {
    client.close();
    await node.stop();
    await rm(folder, { recursive: true });
  }
});

it('a program starts without the store if the service had no instance when it last ran', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'roster-empty-'));
  const snapshot = join(folder, 'web.json');
  const node = await startNode();
  const client = connect({ endpoints: [node.endpoint], dialTimeoutMs: 500 });
  try {
    (await client.resolve('web', { snapshot })).close();
    await expect.poll(() => readFile(snapshot, 'utf8').catch(() => '')).toContain('"layers"');
    await node.stop();
    const web = await client.resolve('web', { snapshot });
    expect([web.source, web.value]).toEqual(['snapshot', []]);
    expect(() => web.pick()).toThrow('service web has no available instances');
  } finally {
    client.close();
    await node.stop();
    await rm(folder, { recursive: true });
  }
});
