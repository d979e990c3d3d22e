import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';

it('does not overwrite a non-empty snapshot with an empty list', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-empty-'));
  const snapshot = join(directory, 'web.json');
  const node = await startNode();
  const client = connect({ endpoints: [node.endpoint], dialTimeoutMs: 500 });
  const resolveOnce = async () => {
    const web = await client.resolve('web', { snapshot, keepMs: 0 });
    web.close();
    return { source: web.source, ids: web.value.map(({ id }) => id) };
  };
  const readSnapshot = () => readFile(snapshot, 'utf8');
  try {
    // A corrupt snapshot is overwritten, even by an empty list.
    await writeFile(snapshot, 'damaged');
    expect(await resolveOnce()).toEqual({ source: 'store', ids: [] });
    await expect.poll(readSnapshot).toContain('"layers"');
    await client.put('/services/web/a', '10.0.0.1:80');
    expect(await resolveOnce()).toEqual({ source: 'store', ids: ['a'] });
    await expect.poll(readSnapshot).toContain('10.0.0.1:80');
    await client.delete('/services/web/a');
    expect(await resolveOnce()).toEqual({ source: 'store', ids: [] });
    await node.stop();
    // The non-empty snapshot is kept because an outage can empty the store.
    expect(await resolveOnce()).toEqual({ source: 'snapshot', ids: ['a'] });
    // A file without a catalog must not be mistaken for an empty list.
    await writeFile(snapshot, JSON.stringify({ ...JSON.parse(await readSnapshot()), catalog: undefined }));
    await expect(resolveOnce()).rejects.toMatchObject({
      kind: 'unreachable',
      message: expect.stringContaining('cannot use the snapshot of service web: unrecognized file format'),
    });
    await rm(snapshot);
    await expect(resolveOnce()).rejects.toMatchObject({ kind: 'unreachable' });
  } finally {
    client.close();
    await node.stop();
    await rm(directory, { recursive: true });
  }
});

it('starts without the cluster if the service had no instances on the previous run', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-empty-'));
  const snapshot = join(directory, 'web.json');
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
    await rm(directory, { recursive: true });
  }
});
