import { spawn } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Renderer } from '../../../confd/render/renderer.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS });

it('halts without a probe if the process in reload_pid_file dies of its new file', async () => {
  const confDir = join(fixture.directory, 'host');
  const [dest, pidFile] = [join(confDir, 'pool'), join(confDir, 'pid')];
  for (const name of ['conf.d', 'templates']) await mkdir(join(confDir, name), { recursive: true });
  const fields = `reload_pid_file = "${pidFile}"\nreload_signal = "HUP"\nmax_parallel = 1\nmin_healthy = "1h"`;
  await writeFile(join(confDir, 'templates/pool'), '{{getv "/config/web/pool"}}');
  await writeFile(
    join(confDir, 'conf.d/web.toml'),
    `[template]\nsrc = "pool"\ndest = "${dest}"\nkeys = ["/config/web"]\n${fields}`,
  );
  await writeFile(dest, '10');
  const daemon = spawn('sleep', ['600']);
  onTestFinished(() => void daemon.kill());
  await writeFile(pidFile, String(daemon.pid));
  await fixture.put({ '/config/web/pool': '50' });

  const { client } = fixture;
  const renderer = new Renderer(client, { confDir, log: silentLogger, rolloutStore: { client, node: 'a' } });
  const stop = new AbortController();
  const done = renderer.run({ mode: 'watch', intervalMs: 600_000 }, stop.signal);
  onTestFinished(() => {
    stop.abort();
    return done;
  });
  await poll(() => renderer.status()).toMatchObject([
    { rollout: 'halted', error: { message: expect.stringContaining('the process in reload_pid_file has exited') } },
  ]);
  expect(daemon.signalCode).toBe('SIGHUP');
  await poll(() => readFile(dest, 'utf8')).toBe('10');
});
