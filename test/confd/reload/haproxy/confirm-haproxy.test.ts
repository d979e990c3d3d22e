import { type ChildProcess, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { open, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { observe } from '../../../../confd/reload/confirmation.ts';
import { waitForWorker } from '../../../../confd/reload/haproxy/worker.ts';
import { REFUSED_MIN_MS } from '../../../../confd/reload/refusals.ts';
import type { Renderer } from '../../../../confd/render/renderer.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { Workshop } from '../../workshop.ts';
import { ask, haproxyTemplate, Proxies } from '../proxies.ts';

const SOON = { timeout: 30_000 };
const SENT = { ok: true, outcome: 'sent', output: '' };
const SOCKET = 'haproxy_socket = "OUT/admin.sock"';
const CONFIRM = 'confirm_reload = "haproxy"';

const proxies = new Proxies();
const shop = new Workshop();
let commandLine: string[];
let port: number;
let master: ChildProcess;

const define = (...fields: string[]): Promise<void> =>
  shop.resource('lb', `[template]\nsrc = "lb"\ndest = "OUT/lb.cfg"\nkeys = ["/app"]\n${fields.join('\n')}`);

const change = (answer: string, extra = ''): Promise<void> =>
  shop.put({ '/app/state': JSON.stringify({ answer, extra }) });

const expectApplied = (renderer: Renderer, part: string, reloadConfirmed: boolean): Promise<void> =>
  expect
    .poll(() => shop.read('lb.cfg')?.includes(part) && renderer.status()[0], SOON)
    .toMatchObject({ state: 'in sync', reloadConfirmed });

function askWeight(): Promise<string> {
  const socket = connect(shop.out('admin.sock'));
  socket.write('get weight web/a\n');
  return text(socket);
}

/**
 * Resolves once the HAProxy process that `begin` starts or reloads has read `lb.cfg`. HAProxy then blocks until the
 * returned function is called.
 */
async function stallLoading(begin: () => void): Promise<() => Promise<void>> {
  const path = shop.out('last.cfg');
  await rm(path);
  execFileSync('mkfifo', [path]);
  begin();
  const pipe = await open(path, 'w');
  onTestFinished(() => pipe.close());
  await rm(path);
  await writeFile(path, '');
  return () => pipe.close();
}

beforeEach(async (context) => {
  const { haproxy } = requirePeers(context, 'haproxy');
  port = await freePort();
  await change('one');
  await shop.template('lb', haproxyTemplate(port, shop.out('admin.sock')));
  await define();
  expect(await shop.renderer().once(context.signal)).toBe(0);
  await writeFile(shop.out('last.cfg'), '');
  commandLine = [haproxy, '-db', '-f', shop.out('lb.cfg'), '-f', shop.out('last.cfg')];
  master = proxies.start([...commandLine, '-W'], shop.out('haproxy.log'));
  await expect.poll(() => ask(port), SOON).toBe('one');
});

describe('confirm_reload = "haproxy"', () => {
  it("confirms reloads and runtime updates, and quotes HAProxy's reason for rejecting a reload", async () => {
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

  it.each([
    ['rejects the reload', ''],
    ['keeps running after reload_cmd fails', "grep -q 'string four' OUT/lb.cfg && "],
  ])('backs off before resending an unchanged file if HAProxy %s', async (_name, guard) => {
    await change('three', `bind 127.0.0.1:${(await proxies.occupyPort()).port}`);
    await define(`reload_cmd = "${guard}kill -USR2 ${master.pid}"`, SOCKET, CONFIRM);
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.nextRetryMs, SOON).toBeGreaterThan(Date.now() + REFUSED_MIN_MS / 2);
    // This write triggers a render with identical output.
    const failures = shop.failures.length;
    await shop.put({ '/app/weight': '1' });
    await expect.poll(() => shop.failures.length, SOON).toBeGreaterThan(failures);
    expect(shop.reloads).toHaveLength(1);
    await change('four');
    await expectApplied(renderer, 'string four', true);
  });

  it('retries a rejected file as soon as HAProxy is reloaded externally', async () => {
    const busy = await proxies.occupyPort();
    await change('three', `bind 127.0.0.1:${busy.port}`);
    await define(`reload_cmd = "kill -USR2 ${master.pid}"`, SOCKET, CONFIRM);
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.error?.message, SOON).toContain('rejected');
    busy.release();
    await waitForWorker(shop.out('admin.sock'), SOON.timeout);
    master.kill('SIGUSR2');
    await expectApplied(renderer, 'string three', true);
  });

  it('keeps the long backoff if the failed reload removed the socket, as a reload with -sf does', async () => {
    await define('reload_cmd = "rm -f OUT/admin.sock; false"', SOCKET, CONFIRM);
    const renderer = shop.start();
    await expect.poll(() => shop.reloads, SOON).toHaveLength(1);
    const slowMs = Date.now() + REFUSED_MIN_MS;
    await change('two');
    await expect
      .poll(() => shop.reloads.length > 1 && renderer.status()[0]?.nextRetryMs, SOON)
      .toSatisfy((atMs) => atMs >= slowMs);
    expect(shop.reloads).toHaveLength(2);
  });

  it('retries quickly if HAProxy is not running', async () => {
    await define('reload_cmd = "false"', 'haproxy_socket = "OUT/absent.sock"', CONFIRM);
    shop.start();
    await expect.poll(() => shop.reloads.length, SOON).toBeGreaterThan(1);
  });

  it('does not lose signals during back-to-back reloads', async () => {
    const confirmation = { kind: 'haproxy', socket: shop.out('admin.sock') } as const;
    for (let count = 0; count < 10; count++) {
      const observation = await observe(confirmation, {}, SOON.timeout);
      master.kill('SIGUSR2');
      expect(await observation(SENT)).toMatchObject({ ok: true });
    }
  });

  it('fails if the old worker keeps responding', async () => {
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

describe('during an external HAProxy reload', () => {
  async function startRenderer(): Promise<Renderer> {
    await define(`reload_cmd = "kill -USR2 ${master.pid}"`, SOCKET, CONFIRM);
    const renderer = shop.start();
    await expectApplied(renderer, 'string one', true);
    await waitForWorker(shop.out('admin.sock'), SOON.timeout);
    return renderer;
  }

  async function stopMaster(): Promise<void> {
    master.kill();
    await once(master, 'exit');
  }

  it('a reload waits for the external reload to finish', async () => {
    const renderer = await startRenderer();
    const resume = await stallLoading(() => master.kill('SIGUSR2'));
    await change('two');
    await expect.poll(() => shop.read('lb.cfg'), SOON).toContain('string two');
    await expect(waitForWorker(shop.out('admin.sock'), 200)).rejects.toThrow('still busy');
    await resume();
    await expectApplied(renderer, 'string two', true);
    expect(await ask(port)).toBe('two');
    expect(shop.failures).toEqual([]);
  });

  it('a runtime update is reapplied with a reload', async () => {
    const renderer = await startRenderer();
    const resume = await stallLoading(() => master.kill('SIGUSR2'));
    await shop.put({ '/app/weight': '7' });
    await expect.poll(askWeight, SOON).toMatch(/^7 /);
    await resume();
    await expectApplied(renderer, 'weight 7', true);
    expect(await askWeight()).toMatch(/^7 \(initial 7\)/);
  });

  it('a new process started with -sf counts as a reload in progress', async () => {
    await stopMaster();
    const { pid } = proxies.start(commandLine);
    await expect.poll(() => ask(port), SOON).toBe('one');
    const resume = await stallLoading(() => proxies.start([...commandLine, '-sf', String(pid)]));
    await expect(waitForWorker(shop.out('admin.sock'), 200)).rejects.toThrow('still busy');
    await resume();
    expect((await waitForWorker(shop.out('admin.sock'), SOON.timeout))?.pid).not.toBe(pid);
  });

  it('a worker that was already starting does not confirm the reload', async () => {
    await stopMaster();
    const resume = await stallLoading(() => proxies.start([...commandLine, '-W']));
    const observation = await observe({ kind: 'haproxy', socket: shop.out('admin.sock') }, {}, SOON.timeout);
    await resume();
    expect(await observation(SENT)).toMatchObject({ ok: false, outcome: expect.stringContaining('previous files') });
  });
});
