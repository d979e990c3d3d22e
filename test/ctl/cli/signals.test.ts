import { type ChildProcess, spawn } from 'node:child_process';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { rosterctlMain } from '../../support/roster.ts';

describe('rosterctl as a process', () => {
  let store: EmbeddedStore;
  let other: EmbeddedStore;
  const children: ChildProcess[] = [];
  beforeAll(async () => {
    [store, other] = await Promise.all([startEmbedded(), startEmbedded()]);
  });
  afterEach(() => {
    for (const child of children.splice(0)) child.kill('SIGKILL');
  });
  afterAll(() => Promise.all([store?.stop(), other?.stop()]));

  function spawnCtl(line: string) {
    const child = spawn(process.execPath, [rosterctlMain, ...line.split(' ')], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { PATH: process.env.PATH, ETCDCTL_ENDPOINTS: `http://${store.endpoint}` },
    });
    children.push(child);
    let text = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
      });
    }
    const exited = new Promise<number | null>((resolve) => child.once('close', resolve));
    return { child, ended: exited, text: () => text };
  }

  it('exits every long-running command on the first SIGTERM or SIGINT', async () => {
    const client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
    const { ID } = await client.leaseGrant(600);
    const commands = [
      'watch a',
      'watch -i',
      'lock l',
      'lock busy sleep 1000',
      'elect e me',
      'elect -l e',
      `lease keep-alive ${ID.toString(16)}`,
      `make-mirror ${other.endpoint}`,
      'top',
      '--api 2 watch /a --forever',
      '--api 2 exec-watch /a -- true',
      '--endpoints 127.0.0.1:1 watch a',
    ];
    const running = commands.map(spawnCtl);
    // Three of the commands write a key on startup: the two locks and the election.
    await expect.poll(async () => (await client.getPrefix('')).kvs.length, { timeout: 30_000 }).toBe(3);
    const outputs = await Promise.all(
      running.map(async ({ child, ended, text }, i) => {
        child.kill(i % 2 === 0 ? 'SIGTERM' : 'SIGINT');
        await ended;
        return text();
      }),
    );
    client.close();
    expect(outputs.join('')).not.toMatch(/Error|at .*\.js/);
  });

  it('mirrors when the first endpoint of each cluster is down, and rejects an invalid destination', async () => {
    const dead = `127.0.0.1:${await freePort()}`;
    const [from, to] = [store, other].map(({ endpoint }) => new Client({ endpoints: [endpoint], timeoutMs: 30_000 }));
    await from!.put('mirror/a', '1');
    const { child, ended, text } = spawnCtl(
      `make-mirror --endpoints ${dead},${store.endpoint} ${dead},${other.endpoint}`,
    );
    await expect.poll(async () => (await to!.get('mirror/a'))?.version, { timeout: 30_000 }).toBe(1);
    child.kill('SIGTERM');
    expect({ code: await ended, text: text() }).toEqual({ code: 5, text: '' });
    const rejected = spawnCtl('make-mirror ftp://x');
    expect({ code: await rejected.ended, text: rejected.text() }).toEqual({
      code: 1,
      text: expect.stringMatching(/^Error: invalid endpoint "ftp:\/\/x": expected host:port/),
    });
    from!.close();
    to!.close();
  });
});
