import type { ChildProcess } from 'node:child_process';
import { beforeEach, describe, expect, it } from 'vitest';
import { observe } from '../../confd/reload/confirmation.ts';
import type { Renderer } from '../../confd/render/renderer.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { ask, haproxyTemplate, Proxies } from './proxies.ts';
import { Workshop } from './workshop.ts';

const SOON = { timeout: 30_000 };
const SOCKET = 'haproxy_socket = "OUT/admin.sock"';
const CONFIRM = 'confirm_reload = "haproxy"';

const proxies = new Proxies();
const shop = new Workshop();
let port: number;
let master: ChildProcess;

const define = (...fields: string[]): Promise<void> =>
  shop.resource('lb', `[template]\nsrc = "lb"\ndest = "OUT/lb.cfg"\nkeys = ["/app"]\n${fields.join('\n')}`);

const change = (answer: string, extra = ''): Promise<void> =>
  shop.put({ '/app/state': JSON.stringify({ answer, extra }) });

const expectApplied = (renderer: Renderer, text: string, reloadConfirmed: boolean): Promise<void> =>
  expect
    .poll(() => shop.read('lb.cfg')?.includes(text) && renderer.status()[0], SOON)
    .toMatchObject({ state: 'in sync', reloadConfirmed });

beforeEach(async (context) => {
  const { haproxy } = requirePeers(context, 'haproxy');
  port = await freePort();
  await change('one');
  await shop.template('lb', haproxyTemplate(port, shop.out('admin.sock')));
  await define();
  expect(await shop.renderer().once(context.signal)).toBe(0);
  master = proxies.start([haproxy, '-W', '-db', '-f', shop.out('lb.cfg')], shop.out('haproxy.log'));
  await expect.poll(() => ask(port), SOON).toBe('one');
});

describe('confirm_reload = "haproxy"', () => {
  it('confirms reloads and runtime updates, and quotes why HAProxy rejected a reload', async () => {
    await define(`reload_cmd = "kill -USR2 ${master.pid}"`, SOCKET, CONFIRM, 'reload_cmd_timeout = "10s"');
    const renderer = shop.start();
    await expectApplied(renderer, 'string one', true);
    await change('two');
    await expectApplied(renderer, 'string two', true);
    expect(await ask(port)).toBe('two');
    const reloads = shop.reloads.length;
    await shop.put({ '/app/weight': '7' });
    await expectApplied(renderer, 'weight 7', true);
    expect(shop.reloads).toHaveLength(reloads);

    await change('three', `bind 127.0.0.1:${(await proxies.occupyPort()).port}`);
    await expect.poll(() => renderer.status()[0]?.error?.message, SOON).toMatch(/rejected.*\[ALERT\].*cannot bind/s);
    await change('four');
    await expectApplied(renderer, 'string four', true);
    expect(await ask(port)).toBe('four');
  });

  it('loses no signal when reloads follow each other at once', async () => {
    const confirmation = { kind: 'haproxy', socket: shop.out('admin.sock') } as const;
    for (let count = 0; count < 10; count++) {
      const observation = await observe(confirmation, undefined, SOON.timeout);
      master.kill('SIGUSR2');
      expect(await observation()).toMatchObject({ ok: true });
    }
  });

  it('fails if the same worker keeps answering', async () => {
    await define('reload_cmd = "true"', SOCKET, CONFIRM, 'reload_cmd_timeout = "1s"');
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.error?.message, SOON).toContain('did not start a new worker');
  });

  it('fails as soon as exec_cmd exits', async () => {
    await define('exec_cmd = "exit 1"', SOCKET, CONFIRM);
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.error?.message, SOON).toContain('HAProxy exited');
  });

  it('is opt-in, and a runtime update does not confirm an earlier reload', async () => {
    await define('reload_cmd = "true"', SOCKET);
    const renderer = shop.start();
    await change('two');
    await expectApplied(renderer, 'string two', false);
    await shop.put({ '/app/weight': '7' });
    await expectApplied(renderer, 'weight 7', false);
    expect(shop.reloads).toHaveLength(1);
  });
});
