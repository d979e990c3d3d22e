import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { type Change, connect } from '../../../client/browser/index.ts';
import { connect as connectNode } from '../../../client/index.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type EmbeddedNode, startNode } from '../../../server/programs/embedded/embedded.ts';

describe('browser client', () => {
  let node: EmbeddedNode;
  beforeAll(async () => {
    node = await startNode();
  });
  afterAll(async () => {
    await node?.stop();
  });
  const controllers: AbortController[] = [];
  afterEach(() => {
    for (const stop of controllers.splice(0)) stop.abort();
  });
  const client = () => connect(`http://${node.endpoint}/`);
  const createController = () => {
    const stop = new AbortController();
    controllers.push(stop);
    return stop;
  };
  const formatChange = (change: Change) =>
    change.type === 'put' ? `${change.key}=${change.value}` : `${change.key} deleted${change.gap ? ' in a gap' : ''}`;

  it('records the author and reason, and reads them back', async () => {
    const store = connect({ url: `http://${node.endpoint}`, author: 'ann in the browser' });
    const changes = store.watch('who/a', { authors: true, signal: createController().signal });
    const first = changes.next();
    await store.put('who/a', '1', { reason: 'größer' });
    const author = { time: expect.any(Date), name: 'ann in the browser', kind: 'claimed', reason: 'größer' };
    expect((await first).value).toMatchObject({ value: '1', author });
    const entry = (await store.getEntry('who/a', { authors: true }))!;
    expect(entry.author).toEqual(author);
    expect(await store.getEntry('who/a')).not.toHaveProperty('author');
    while (Date.now() <= entry.author!.time!.getTime()) await new Promise((resolve) => setTimeout(resolve, 1));
    await store.delete('who/a', { reason: 'largest' });
    expect((await changes.next()).value).toMatchObject({ type: 'delete', author: { reason: 'largest' } });
    expect(await store.get('who/a', { at: entry.author!.time! })).toBe('1');
    const many = Array.from({ length: 1_001 }, (_, i) => i);
    for (let at = 0; at < many.length; at += 20)
      await Promise.all(many.slice(at, at + 20).map((i) => store.put(`many/${i}`, '1')));
    let count = 0;
    for await (const { author } of store.list('many/', { at: new Date(), authors: true })) count += author ? 1 : 0;
    expect(count).toBe(many.length);
    await expect(store.get('who/a', { at: new Date(0) })).rejects.toMatchObject({ status: 410 });
    for (const options of [{}, { prefix: true }]) {
      const past = [];
      for await (const { type, author } of store.history('who/a', options)) past.push([type, author.reason]);
      expect(past).toEqual([
        ['delete', 'largest'],
        ['put', 'größer'],
      ]);
    }
  });

  it('reads, writes, lists and deletes keys', async () => {
    const store = client();
    const revision = await store.put('plain/a b/ä?', 'wörld');
    await store.put('plain/bytes', new Uint8Array([0, 255]));
    expect(await store.get('plain/a b/ä?')).toBe('wörld');
    expect(await store.get('plain/none')).toBeUndefined();
    expect(await store.getEntry('plain/bytes')).toMatchObject({ bytes: new Uint8Array([0, 255]), version: 1 });
    const keys = [];
    for await (const { key } of store.list('plain/')) keys.push(key);
    expect(keys).toEqual(['plain/a b/ä?', 'plain/bytes']);
    await expect(store.put('plain/a b/ä?', 'x', { ifRevision: revision - 1 })).rejects.toMatchObject({
      kind: 'refused',
      code: 'ConditionFailed',
    });
    await expect(store.put('plain/a b/ä?', 'x', { ifRevision: 0 })).rejects.toMatchObject({ code: 'ConditionFailed' });
    expect(await store.delete('plain/', { prefix: true })).toBe(2);
    expect(await store.delete('plain/none')).toBe(0);
  });

  it('distinguishes canceled, unreachable and rejected requests', async () => {
    const signal = AbortSignal.abort();
    await expect(client().get('a', { signal })).rejects.toMatchObject({ kind: 'cancelled' });
    await expect(connect('http://127.0.0.1:1').get('a')).rejects.toMatchObject({
      kind: 'unreachable',
      message: 'no response from http://127.0.0.1:1',
    });
    await expect(client().get('..')).rejects.toMatchObject({ kind: 'refused' });
  });

  it('watches changes in order, starting with the existing keys', async () => {
    const store = client();
    await store.put('watched/a', '1');
    const changes = store.watch('watched/', { prefix: true, initial: true, signal: createController().signal });
    const next = async () => formatChange((await changes.next()).value as Change);
    expect(await next()).toBe('watched/a=1');
    await store.put('watched/b', '2');
    await store.delete('watched/a');
    expect([await next(), await next()]).toEqual(['watched/b=2', 'watched/a deleted']);
    await changes.return();
    expect(await changes.next()).toEqual({ value: undefined, done: true });
  });

  it('resumes a watch after a disconnect and yields the diff after a compaction', async () => {
    const store = client();
    await store.put('cut/a', '1');
    await store.put('cut/gone', '1');
    const sockets: WebSocket[] = [];
    let isUnreachable = false;
    onTestFinished(() => void vi.unstubAllGlobals());
    vi.stubGlobal(
      'WebSocket',
      class extends WebSocket {
        constructor(url: string, protocols: string[]) {
          super(isUnreachable ? 'ws://127.0.0.1:1' : url, protocols);
          this.on('error', () => {});
          sockets.push(this);
        }
      },
    );
    const changes = store.watch('cut/', { prefix: true, initial: true, signal: createController().signal });
    const next = async () => formatChange((await changes.next()).value as Change);
    expect([await next(), await next()]).toEqual(['cut/a=1', 'cut/gone=1']);
    const third = next();
    await expect.poll(() => sockets.at(-1)?.readyState).toBe(WebSocket.OPEN);
    isUnreachable = true;
    sockets.at(-1)!.terminate();
    await store.put('cut/a', '2');
    isUnreachable = false;
    expect(await third).toBe('cut/a=2');

    const fourth = next();
    await expect.poll(() => sockets.at(-1)?.readyState).toBe(WebSocket.OPEN);
    isUnreachable = true;
    sockets.at(-1)!.terminate();
    await store.delete('cut/gone');
    const revision = await store.put('cut/b', '3');
    const admin = connectNode(node.endpoint);
    await admin.etcd.compact(revision);
    admin.close();
    isUnreachable = false;
    expect([await fourth, await next()]).toEqual(['cut/b=3', 'cut/gone deleted in a gap']);
  });

  it.each([429, 503])('treats status %i as unreachable, with or without authentication', async (status) => {
    const proxy = createServer((_request, response) => response.writeHead(status).end()).listen(0, '127.0.0.1');
    onTestFinished(() => proxy.close().closeAllConnections());
    await once(proxy, 'listening');
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    for (const access of [{ url }, { url, user: 'web', password: 'w' }]) {
      await expect(connect(access).get('a')).rejects.toMatchObject({ kind: 'unreachable', status });
    }
  });

  it('authenticates, reauthenticates when its token is invalidated, and reports denied requests', async () => {
    const admin = connectNode(node.endpoint);
    const { etcd } = admin;
    await etcd.call(rpcs.userAdd, { name: 'root', password: 'r' });
    await etcd.call(rpcs.userGrantRole, { user: 'root', role: 'root' });
    await etcd.call(rpcs.userAdd, { name: 'web', password: 'w' });
    await etcd.call(rpcs.roleAdd, { name: 'web' });
    const perm = { permType: 2, key: 'web/', range_end: 'web0' } as const;
    await etcd.call(rpcs.roleGrantPermission, { name: 'web', perm });
    await etcd.call(rpcs.userGrantRole, { user: 'web', role: 'web' });
    await etcd.call(rpcs.authEnable, {});
    const root = connectNode({ endpoints: [node.endpoint], user: 'root', password: 'r' });
    try {
      const store = connect({ url: `http://${node.endpoint}`, user: 'web', password: 'w' });
      await store.put('web/a', '1');
      const changes = store.watch('web/', { prefix: true, initial: true, signal: createController().signal });
      expect(formatChange((await changes.next()).value as Change)).toBe('web/a=1');
      const next = changes.next();
      // Changing the password invalidates all of the user's tokens and closes their watches.
      await root.etcd.call(rpcs.userChangePassword, { name: 'web', password: 'w' });
      await root.put('web/a', '2');
      expect(formatChange((await next).value as Change)).toBe('web/a=2');
      await expect(store.get('other')).rejects.toMatchObject({ kind: 'refused', code: 'PermissionDenied' });
      await expect(store.watch('other').next()).rejects.toMatchObject({ kind: 'refused', code: 'PermissionDenied' });
      const badPasswordClient = connect({ url: `http://${node.endpoint}`, user: 'web', password: 'wrong' });
      await expect(badPasswordClient.get('web/a')).rejects.toMatchObject({ kind: 'refused' });
    } finally {
      await root.etcd.call(rpcs.authDisable, {});
      admin.close();
      root.close();
    }
  });
});
