import { type ChildProcess, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { open, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { observeReload } from '../../../../confd/reload/confirmation.ts';
import { waitForWorker } from '../../../../confd/reload/haproxy/worker.ts';
import { SLOW_BACKOFF } from '../../../../confd/reload/backoff.ts';
import type { Renderer } from '../../../../confd/render/renderer.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { RendererFixture } from '../../renderer-fixture.ts';
import { fetchBody, haproxyTemplate, Proxies } from '../proxies.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const SENT_RESULT = { ok: true, outcome: 'sent', output: '' };
const SOCKET_SETTING = 'haproxy_socket = "OUT/admin.sock"';
const NO_ROLLBACK = 'rollback = false';
const CONFIRM_SETTING = 'confirm_reload = "haproxy"';

const proxies = new Proxies();
const fixture = new RendererFixture();
let commandLine: string[];
let port: number;
let master: ChildProcess;

const defineResource = (...fields: string[]): Promise<void> =>
  fixture.writeResource('lb', `[template]\nsrc = "lb"\ndest = "OUT/lb.cfg"\nkeys = ["/app"]\n${fields.join('\n')}`);

const changeResponse = (answer: string, extra = ''): Promise<void> =>
  fixture.put({ '/app/state': JSON.stringify({ answer, extra }) });

const expectApplied = (renderer: Renderer, part: string, reloadConfirmed: boolean): Promise<void> =>
  expect
    .poll(() => fixture.read('lb.cfg')?.includes(part) && renderer.status()[0], POLL_OPTIONS)
    .toMatchObject({ state: 'in sync', reloadConfirmed });

function queryWeight(): Promise<string> {
  const socket = connect(fixture.outPath('admin.sock'));
  socket.write('get weight web/a\n');
  return text(socket);
}

/**
 * Resolves once the HAProxy process that `begin` starts or reloads has read `lb.cfg`. HAProxy then blocks until the
 * returned function is called.
 */
async function stallLoading(begin: () => void): Promise<() => Promise<void>> {
  const path = fixture.outPath('last.cfg');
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
  await changeResponse('one');
  await fixture.writeTemplate('lb', haproxyTemplate(port, fixture.outPath('admin.sock')));
  await defineResource();
  expect(await fixture.createRenderer().once(context.signal)).toBe(0);
  await writeFile(fixture.outPath('last.cfg'), '');
  commandLine = [haproxy, '-db', '-f', fixture.outPath('lb.cfg'), '-f', fixture.outPath('last.cfg')];
  master = proxies.start([...commandLine, '-W'], fixture.outPath('haproxy.log'));
  await expect.poll(() => fetchBody(port), POLL_OPTIONS).toBe('one');
});

describe('confirm_reload = "haproxy"', () => {
  it("confirms reloads and runtime updates, and quotes HAProxy's reason for rejecting a reload", async () => {
    await defineResource(
      `reload_cmd = "kill -USR2 ${master.pid}"`,
      SOCKET_SETTING,
      CONFIRM_SETTING,
      'reload_cmd_timeout = "10s"',
    );
    const renderer = fixture.start();
    await expectApplied(renderer, 'string one', true);
    await changeResponse('two');
    await expectApplied(renderer, 'string two', true);
    expect(await fetchBody(port)).toBe('two');
    const reloads = fixture.reloads.length;
    await fixture.put({ '/app/weight': '7' });
    await expectApplied(renderer, 'weight 7', true);
    expect(fixture.reloads).toHaveLength(reloads);

    await changeResponse('three', `bind 127.0.0.1:${(await proxies.occupyPort()).port}`);
    await expect
      .poll(() => renderer.status()[0]?.error?.message, POLL_OPTIONS)
      .toMatch(/rejected.*\[ALERT\].*cannot bind/s);
    await changeResponse('four');
    await expectApplied(renderer, 'string four', true);
    expect(await fetchBody(port)).toBe('four');
  });

  it.each([
    ['rejects the reload', ''],
    ['keeps running after reload_cmd fails', "grep -q 'string four' OUT/lb.cfg && "],
  ])('backs off before resending an unchanged file if HAProxy %s', async (_name, guard) => {
    await changeResponse('three', `bind 127.0.0.1:${(await proxies.occupyPort()).port}`);
    await defineResource(
      `reload_cmd = "${guard}kill -USR2 ${master.pid}"`,
      SOCKET_SETTING,
      CONFIRM_SETTING,
      NO_ROLLBACK,
    );
    const renderer = fixture.start();
    await expect
      .poll(() => renderer.status()[0]?.nextRetryMs, POLL_OPTIONS)
      .toBeGreaterThan(Date.now() + SLOW_BACKOFF.minMs / 2);
    expect(fixture.reloads).toHaveLength(1);
    await changeResponse('four');
    await expectApplied(renderer, 'string four', true);
  });

  it('retries a rejected file as soon as HAProxy is reloaded externally', async () => {
    const busy = await proxies.occupyPort();
    await changeResponse('three', `bind 127.0.0.1:${busy.port}`);
    await defineResource(`reload_cmd = "kill -USR2 ${master.pid}"`, SOCKET_SETTING, CONFIRM_SETTING, NO_ROLLBACK);
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.error?.message, POLL_OPTIONS).toContain('rejected');
    busy.release();
    await waitForWorker(fixture.outPath('admin.sock'), POLL_OPTIONS.timeout);
    master.kill('SIGUSR2');
    await expectApplied(renderer, 'string three', true);
  });

  it('keeps the long backoff if the failed reload removed the socket, as a reload with -sf does', async () => {
    await defineResource('reload_cmd = "rm -f OUT/admin.sock; false"', SOCKET_SETTING, CONFIRM_SETTING, NO_ROLLBACK);
    const renderer = fixture.start();
    await expect.poll(() => fixture.reloads, POLL_OPTIONS).toHaveLength(1);
    const slowMs = Date.now() + SLOW_BACKOFF.minMs;
    await changeResponse('two');
    await expect
      .poll(() => fixture.reloads.length > 1 && renderer.status()[0]?.nextRetryMs, POLL_OPTIONS)
      .toSatisfy((atMs) => atMs >= slowMs);
    expect(fixture.reloads).toHaveLength(2);
  });

  it('retries quickly if HAProxy is not running', async () => {
    await defineResource('reload_cmd = "false"', 'haproxy_socket = "OUT/absent.sock"', CONFIRM_SETTING);
    fixture.start();
    await expect.poll(() => fixture.reloads.length, POLL_OPTIONS).toBeGreaterThan(1);
  });

  it('does not lose signals during back-to-back reloads', async () => {
    const confirmation = { kind: 'haproxy', socket: fixture.outPath('admin.sock') } as const;
    for (let count = 0; count < 10; count++) {
      const observation = await observeReload(confirmation, {}, POLL_OPTIONS.timeout);
      master.kill('SIGUSR2');
      expect(await observation(SENT_RESULT)).toMatchObject({ ok: true });
    }
  });

  it('fails if the old worker keeps responding', async () => {
    await defineResource('reload_cmd = "true"', SOCKET_SETTING, CONFIRM_SETTING, 'reload_cmd_timeout = "1s"');
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.error?.message, POLL_OPTIONS).toContain('did not start a new worker');
  });

  it('fails as soon as exec_cmd exits', async () => {
    await defineResource('exec_cmd = "exit 1"', SOCKET_SETTING, CONFIRM_SETTING);
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.error?.message, POLL_OPTIONS).toContain('HAProxy exited');
  });

  it('is opt-in, and a runtime update does not confirm an earlier reload', async () => {
    await defineResource('reload_cmd = "true"', SOCKET_SETTING);
    const renderer = fixture.start();
    await changeResponse('two');
    await expectApplied(renderer, 'string two', false);
    await fixture.put({ '/app/weight': '7' });
    await expectApplied(renderer, 'weight 7', false);
    expect(fixture.reloads).toHaveLength(1);
  });
});

describe('during an external HAProxy reload', () => {
  async function startRenderer(): Promise<Renderer> {
    await defineResource(`reload_cmd = "kill -USR2 ${master.pid}"`, SOCKET_SETTING, CONFIRM_SETTING);
    const renderer = fixture.start();
    await expectApplied(renderer, 'string one', true);
    await waitForWorker(fixture.outPath('admin.sock'), POLL_OPTIONS.timeout);
    return renderer;
  }

  async function stopMaster(): Promise<void> {
    master.kill();
    await once(master, 'exit');
  }

  it('a reload waits for the external reload to finish', async () => {
    const renderer = await startRenderer();
    const resume = await stallLoading(() => master.kill('SIGUSR2'));
    await changeResponse('two');
    await expect.poll(() => fixture.read('lb.cfg'), POLL_OPTIONS).toContain('string two');
    await expect(waitForWorker(fixture.outPath('admin.sock'), 200)).rejects.toThrow('still busy');
    await resume();
    await expectApplied(renderer, 'string two', true);
    expect(await fetchBody(port)).toBe('two');
    expect(fixture.failures).toEqual([]);
  });

  it('a runtime update is reapplied with a reload', async () => {
    const renderer = await startRenderer();
    const resume = await stallLoading(() => master.kill('SIGUSR2'));
    await fixture.put({ '/app/weight': '7' });
    await expect.poll(queryWeight, POLL_OPTIONS).toMatch(/^7 /);
    await resume();
    await expectApplied(renderer, 'weight 7', true);
    expect(await queryWeight()).toMatch(/^7 \(initial 7\)/);
  });

  it('a new process started with -sf counts as a reload in progress', async () => {
    await stopMaster();
    const { pid } = proxies.start(commandLine);
    await expect.poll(() => fetchBody(port), POLL_OPTIONS).toBe('one');
    const resume = await stallLoading(() => proxies.start([...commandLine, '-sf', String(pid)]));
    await expect(waitForWorker(fixture.outPath('admin.sock'), 200)).rejects.toThrow('still busy');
    await resume();
    expect((await waitForWorker(fixture.outPath('admin.sock'), POLL_OPTIONS.timeout))?.pid).not.toBe(pid);
  });

  it('a worker that was already starting does not confirm the reload', async () => {
    await stopMaster();
    const resume = await stallLoading(() => proxies.start([...commandLine, '-W']));
    const observation = await observeReload(
      { kind: 'haproxy', socket: fixture.outPath('admin.sock') },
      {},
      POLL_OPTIONS.timeout,
    );
    await resume();
    expect(await observation(SENT_RESULT)).toMatchObject({
      ok: false,
      outcome: expect.stringContaining('previous files'),
    });
  });
});
