/** Changes to instances and plain routes skip the proxy's check, and HAProxy 3.4 takes them without a reload. */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, type TestContext } from 'vitest';
import { findPeer, requirePeers } from '../../support/peers.ts';
import { Balancer, eventually, until } from './balancer.ts';
import { CanaryRig, createBuild } from './canary-rig.ts';

const RELOADED = /needs a reload|back to a reload/;

it.for(['nginx', 'haproxy'] as const)('%s checks only what Roster has not validated', async (proxy, context) => {
  requirePeers(context, proxy);
  const balancer = new Balancer(proxy);
  onTestFinished(() => balancer.close());
  await balancer.open();
  const calls = join(balancer.directory, 'calls');
  const script = `#!/bin/sh\necho "$*" >>${calls}\nexec ${findPeer(proxy)} "$@"\n`;
  await writeFile(join(balancer.directory, 'bin', proxy), script, { mode: 0o755 });
  await balancer.register('web/1', ['web.localhost']);
  await balancer.start();
  const isChecked = async (change: Promise<void>): Promise<boolean> => {
    await change;
    await balancer.applied();
    const text = await readFile(calls, 'utf8');
    await writeFile(calls, '');
    return text !== '';
  };
  expect(await isChecked(Promise.resolve())).toBe(true);

  const port = await balancer.listen('second');
  expect(await isChecked(balancer.register('web/2', ['web.localhost'], { port }))).toBe(false);
  await eventually(() => balancer.ask('web.localhost')).toBe('second');
  expect(await isChecked(balancer.register('api/1', ['api.localhost']))).toBe(false);
  await eventually(() => balancer.ask('api.localhost')).toBe('api');
  expect(await isChecked(balancer.register('shop/1', ['shop.localhost/cart:strip']))).toBe(true);
  await eventually(() => balancer.ask('shop.localhost', '/cart')).toBe('shop');
});

it('HAProxy notices at a runtime update that its file could no longer be loaded', async (context) => {
  requirePeers(context, 'haproxy');
  const balancer = new Balancer('haproxy');
  onTestFinished(() => balancer.close());
  await balancer.open();
  const list = join(balancer.directory, 'allowed');
  await writeFile(list, '127.0.0.1\n');
  await balancer.writeInclude('admin.localhost', `http-request deny unless { src -f ${list} }`);
  await balancer.register('admin/1', ['admin.localhost']);
  await balancer.register('web/1', ['web.localhost']);
  await balancer.start(['--confdir', balancer.confDir]);
  expect(await balancer.ask('admin.localhost')).toBe('admin');

  await rm(list);
  await balancer.register('web/2', ['web.localhost'], { port: await balancer.listen('second') });
  await eventually(() => balancer.ask('admin.localhost')).toBe(503);
  await eventually(() => balancer.ask('web.localhost')).toBe('second');
  expect(await balancer.readFile()).not.toContain(list);
});

async function startDynamic(context: TestContext): Promise<Balancer> {
  requirePeers(context, 'haproxy-dynamic');
  const balancer = new Balancer('haproxy', findPeer('haproxy-dynamic'));
  onTestFinished(() => balancer.close());
  await balancer.open();
  await balancer.register('fallback/1', ['*.localhost']);
  await balancer.start();
  balancer.log = '';
  return balancer;
}

it('HAProxy 3.4 adds plain routes without a reload, and fails no request meanwhile', async (context) => {
  const balancer = await startDynamic(context);
  const answers = new Set<string | number>();
  for (const [id, host] of ['z.localhost', 'a.localhost'].entries()) {
    answers.add(await balancer.ask(host));
    await balancer.register(`web/${id}`, [host]);
    await until(async () => {
      const answer = await balancer.ask(host);
      answers.add(answer);
      expect(answer).toBe('web');
    }, 1);
  }
  expect([...answers].sort()).toEqual(['fallback', 'web']);
  await eventually(() => balancer.ctl('route', 'list', 'web')).toContain('active');
  expect(await balancer.fetch('a.localhost')).toMatchObject({ headers: { 'x-request-id': expect.any(String) } });
  expect(balancer.log).not.toMatch(RELOADED);

  // The file on disk has what the running process was told.
  await balancer.register('shop/1', ['shop.localhost/cart:strip']);
  await eventually(() => balancer.ask('shop.localhost', '/cart')).toBe('shop');
  expect(balancer.log).toMatch(RELOADED);
  expect([await balancer.ask('a.localhost'), await balancer.ask('b.localhost')]).toEqual(['web', 'fallback']);
});

it('HAProxy 3.4 sends requests to the canaries of a route that it has added at runtime', async (context) => {
  const balancer = await startDynamic(context);
  const rig = new CanaryRig('web', [balancer]);
  onTestFinished(() => rig.close());
  await rig.addBaseline();
  await rig.load(20);
  expect(balancer.log).not.toMatch(RELOADED);
  await rig.analyze(createBuild('new'));
  await until(() => expect(rig.answers.some(({ body }) => body === 'new')).toBe(true));
  expect(balancer.log).toContain('was added at runtime, and gets its first canary');
});
