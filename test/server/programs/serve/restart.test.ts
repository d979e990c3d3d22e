import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pino from 'pino';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import { type RunningServer, startServer } from '../../../../server/programs/serve/serve.ts';
import { LmdbBackend } from '../../../../server/storage/disk/lmdb-backend.ts';
import { freePort } from '../../../support/ports.ts';

/** Starts and stops an in-process member repeatedly on the same data directory. */
describe('a restarted member', () => {
  let directory: string;
  let lines: string[];
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-restart-'));
    lines = [];
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  const start = async (...extraArgs: string[]): Promise<RunningServer> => {
    const url = `http://127.0.0.1:${await freePort()}`;
    const args = ['--data-dir', join(directory, 'data'), '--listen-client-urls', url, '--advertise-client-urls', url];
    args.push('--listen-peer-urls', 'http://127.0.0.1:0');
    const log = pino({}, { write: (line: string) => void lines.push(line) });
    return startServer(readServeFlags([...args, ...extraArgs], {}), log);
  };
  const readIdentity = async (server: RunningServer) => {
    const client = new Client({ endpoints: server.clientUrls });
    try {
      const { header, members } = await client.memberList();
      return { cluster: header!.cluster_id, id: members[0]!.ID };
    } finally {
      client.close();
    }
  };

  it('keeps its identity regardless of the bootstrap flags', async () => {
    const first = await start();
    const before = await readIdentity(first);
    await first.stop();
    const peer = 'http://127.0.0.1:12380';
    const second = await start('--initial-advertise-peer-urls', peer, '--initial-cluster-token', 'another');
    expect(await readIdentity(second)).toEqual(before);
    await second.stop();
    expect(lines.join('')).toContain('created with different --initial-* flags');
  });

  it('preserves its data exactly across repeated restarts', async () => {
    for (let round = 1; round <= 5; round++) {
      const server = await start();
      const client = new Client({ endpoints: server.clientUrls });
      const { kvs, revision } = await client.getPrefix('/r/');
      expect({ kvsCount: kvs.length, revision }).toEqual({ kvsCount: round - 1, revision: round === 1 ? 1 : round });
      await client.put(`/r/${round}`, String(round));
      if (round === 3) await client.compact(2, { physical: true });
      client.close();
      await server.stop();
    }
  });

  it('accepts a legacy data directory without stored membership', async () => {
    const first = await start();
    const before = await readIdentity(first);
    await first.stop();
    const backend = new LmdbBackend({ directory: join(directory, 'data', 'member', 'db') });
    for (const bucket of ['members', 'cluster'] as const) {
      const keys: string[] = [];
      backend.scan(bucket, '', undefined, (key) => keys.push(key) > 0);
      expect(keys.length).toBeGreaterThan(0);
      for (const key of keys) backend.delete(bucket, key);
    }
    backend.delete('meta', 'confState');
    await new Promise((resolve) => backend.commit(resolve));
    await new Promise((resolve) => backend.close(resolve));
    const second = await start();
    expect(await readIdentity(second)).toEqual(before);
    await second.stop();
  });

  it('waits until the previous server has released the data directory', async () => {
    const server = await start();
    const events: string[] = [];
    const next = start().then((second) => {
      events.push('second serves');
      return second;
    });
    await expect.poll(() => lines.join('')).toContain('waiting for it to exit');
    events.push('first stops');
    await server.stop();
    await server.stop();
    await (await next).stop();
    expect(events).toEqual(['first stops', 'second serves']);
  });
});
