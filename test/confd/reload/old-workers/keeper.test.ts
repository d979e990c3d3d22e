import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, get, type IncomingMessage } from 'node:http';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { observeReload } from '../../../../confd/reload/confirmation.ts';
import { GRACE_MS_MIN } from '../../../../confd/reload/old-workers/budget.ts';
import { KILL_AFTER_MS, OldWorkerKeeper } from '../../../../confd/reload/old-workers/keeper.ts';
import { findWorkers, type ProxyLocation } from '../../../../confd/reload/old-workers/processes.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { isRunning } from '../../../../lib/process/process-table.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { RendererFixture } from '../../renderer-fixture.ts';
import { fetchBody, Proxies } from '../proxies.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const HOUR_MS = 3_600_000;

const proxies = new Proxies();
const fixture = new RendererFixture();

describe.each(['nginx', 'haproxy'] as const)('the old workers of %s', (name) => {
  let port: number;
  let location: ProxyLocation;
  let reload: () => Promise<void>;
  let keeper: OldWorkerKeeper;
  let state: { nowMs: number; limitBytes: number; routeTimeoutMs: number | undefined; isOverloaded?: boolean };

  beforeEach(async (context) => {
    const peers = requirePeers(context, name);
    const applicationPort = await freePort();
    const application = createServer((request, response) =>
      request.url === '/' ? response.end('ok') : response.write(':'),
    );
    await once(application.listen(applicationPort, '127.0.0.1'), 'listening');
    onTestFinished(() => application.close().closeAllConnections());
    port = await freePort();
    const [config, pidFile, socket] = ['proxy.conf', 'proxy.pid', 'admin.sock'].map((file) =>
      fixture.outPath(file),
    ) as [string, string, string];
    const target = `127.0.0.1:${applicationPort}`;
    const texts = {
      nginx: `daemon off; pid ${pidFile}; error_log stderr; events {}
http { access_log off; server { listen 127.0.0.1:${port}; location / { proxy_buffering off; proxy_pass http://${target}; } } }`,
      haproxy: `global\n stats socket ${socket}\nlisten web\n mode http\n bind 127.0.0.1:${port}\n server a ${target}\n`,
    };
    await writeFile(config, texts[name]);
    const flags =
      name === 'nginx' ? ['-p', fixture.outPath(''), '-e', 'stderr', '-c', config] : ['-W', '-db', '-f', config];
    const master = proxies.start([peers[name], ...flags], fixture.outPath('log'));
    await expect.poll(() => fetchBody(port), POLL_OPTIONS).toBe('ok');
    location = name === 'nginx' ? { kind: name, pidFile } : { kind: name, socket };
    reload = async () => {
      const confirmation =
        name === 'nginx'
          ? { kind: name, location: { kind: 'pidFile', path: pidFile } as const }
          : { kind: name, socket };
      const confirm = await observeReload(confirmation, { isPidFile: true }, WAIT_TIMEOUT_MS);
      master.kill(name === 'nginx' ? 'SIGHUP' : 'SIGUSR2');
      expect(await confirm({ ok: true, outcome: 'sent', output: '' })).toMatchObject({ ok: true });
    };
    state = { nowMs: 0, limitBytes: 2 ** 40, routeTimeoutMs: 0 };
    keeper = new OldWorkerKeeper(
      () => state.nowMs,
      () => state.limitBytes,
    );
    const source = {
      get keptProxies() {
        return [{ location, oldWorkerTimeoutMs: 24 * HOUR_MS, routeTimeoutMs: state.routeTimeoutMs }];
      },
      setOverloaded: (isOverloaded: boolean) => Object.assign(state, { isOverloaded }),
    };
    keeper.watch(source, silentLogger);
    // The tests run the checks themselves.
    await keeper.close();
  });

  /** Opens a stream, and reloads the proxy. */
  async function retireWorker(): Promise<IncomingMessage> {
    const [stream] = (await once(get({ host: '127.0.0.1', port, path: '/events', agent: false }), 'response')) as [
      IncomingMessage,
    ];
    onTestFinished(() => void stream.destroy());
    await reload();
    return stream.on('error', () => {}).resume();
  }

  async function checkAt(nowMs: number): Promise<void> {
    state.nowMs = nowMs;
    await keeper.check();
  }

  it('are stopped past the budget, oldest first, once the timeout of their routes has passed', async () => {
    state.routeTimeoutMs = HOUR_MS;
    await checkAt(0);
    state.routeTimeoutMs = 0;
    const first = await retireWorker();
    state.routeTimeoutMs = HOUR_MS;
    await checkAt(0);
    const second = await retireWorker();
    state.routeTimeoutMs = 0;
    await checkAt(1);
    expect(keeper.usage).toMatchObject({ count: 2, budgetBytes: 2 ** 38 });
    expect(state.isOverloaded).toBe(false);

    state.limitBytes = 4 * 0.9 * keeper.usage!.bytes;
    await checkAt(GRACE_MS_MIN - 1);
    expect(state.isOverloaded).toBe(true);
    await checkAt(HOUR_MS - 1);
    expect(state.isOverloaded).toBe(false);
    expect(keeper.stops).toEqual({ memory: 0, timeout: 0 });

    await checkAt(2 * HOUR_MS);
    await expect.poll(() => first.destroyed, POLL_OPTIONS).toBe(true);
    await expect.poll(() => keeper.check().then(() => keeper.usage?.count), POLL_OPTIONS).toBe(1);
    expect(keeper.stops).toEqual({ memory: 1, timeout: 0 });
    expect(second.destroyed).toBe(false);
    expect(await fetchBody(port)).toBe('ok');
  });

  it('age from when they are first seen, and are killed if they do not stop at the timeout', async () => {
    await retireWorker();
    const [worker] = (await findWorkers(location))!.old;
    process.kill(worker!.pid, 'SIGSTOP');
    onTestFinished(() => {
      if (isRunning(worker!)) process.kill(worker!.pid, 'SIGKILL');
    });
    await checkAt(HOUR_MS);
    await checkAt(25 * HOUR_MS - 1);
    expect(keeper.stops.timeout).toBe(0);
    await checkAt(25 * HOUR_MS);
    await checkAt(25 * HOUR_MS + KILL_AFTER_MS);
    await expect.poll(() => isRunning(worker!), POLL_OPTIONS).toBe(false);
    expect(keeper.stops).toEqual({ memory: 0, timeout: 1 });
    expect(await fetchBody(port)).toBe('ok');
  });
});
