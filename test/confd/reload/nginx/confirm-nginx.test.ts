import { type ChildProcess, execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { SecretKeys } from '../../../../client/secrets/secret-keys.ts';
import { SecretKeyFile } from '../../../../confd/keys/secret-key-file.ts';
import { IDLE_MS_MAX } from '../../../../confd/reload/nginx/observer.ts';
import { readByPidFile } from '../../../../confd/reload/nginx/processes.ts';
import type { Renderer } from '../../../../confd/render/renderer.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { findDockerSkipReason, startDocker } from '../../../support/docker.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { RendererFixture } from '../../renderer-fixture.ts';
import { fetchBody, nginxTemplate, Proxies } from '../proxies.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const PID_FILE = 'reload_pid_file = "OUT/nginx.pid"';
const CONFIRM_SETTING = 'confirm_reload = "nginx"';

const proxies = new Proxies();
const fixture = new RendererFixture();
let nginx: string;
let port: number;

const commandLine = (log = fixture.outPath('error.log')): string[] => [
  nginx,
  '-p',
  fixture.outPath(''),
  '-e',
  log,
  '-c',
  fixture.outPath('nginx.conf'),
  '-g',
  `daemon off; pid nginx.pid; error_log ${log};`,
];
const shellLine = (): string =>
  commandLine()
    .map((word) => `'${word}'`)
    .join(' ');

const defineResource = (...fields: string[]): Promise<void> =>
  fixture.writeResource(
    'nginx',
    `[template]\nsrc = "nginx"\ndest = "OUT/nginx.conf"\nkeys = ["/app"]\n${fields.join('\n')}`,
  );

async function startNginx(log?: string): Promise<ChildProcess> {
  const master = proxies.start(commandLine(log));
  await expect.poll(() => fetchBody(port), POLL_OPTIONS).toBe('one');
  return master;
}

async function changeResponse(answer: string, extra = ''): Promise<void> {
  await fixture.put({ '/app/state': JSON.stringify({ answer, extra }) });
}

/** Once the renderer reports success, nginx must serve the new response on the first request. */
async function expectLive(renderer: Renderer, answer: string): Promise<void> {
  await expect
    .poll(() => fixture.read('nginx.conf')?.includes(`"${answer}"`) && renderer.status()[0], POLL_OPTIONS)
    .toMatchObject({ state: 'in sync', reloadConfirmed: true });
  expect(await fetchBody(port)).toBe(answer);
}

const expectFailure = (renderer: Renderer, pattern: RegExp): Promise<void> =>
  expect.poll(() => renderer.status()[0]?.error?.message, POLL_OPTIONS).toMatch(pattern);

async function expectAcceptsAndRejects(renderer: Renderer, error = /\[emerg\] unknown directive "bad"/): Promise<void> {
  await expectLive(renderer, 'one');
  await changeResponse('two');
  await expectLive(renderer, 'two');
  await changeResponse('three', 'bad;');
  await expectFailure(renderer, error);
  await changeResponse('four');
  await expectLive(renderer, 'four');
}

beforeEach(async (context) => {
  ({ nginx } = requirePeers(context, 'nginx'));
  port = await freePort();
  await changeResponse('one');
  await fixture.writeTemplate('nginx', nginxTemplate(port));
  await defineResource();
  expect(await fixture.createRenderer().once(context.signal)).toBe(0);
});

describe('confirm_reload = "nginx" distinguishes accepted from rejected reloads', () => {
  it('with reload_pid_file', async () => {
    await startNginx();
    await defineResource(PID_FILE, CONFIRM_SETTING);
    await expectAcceptsAndRejects(fixture.start());
  });

  it('with reload_cmd', async () => {
    const { pid } = await startNginx();
    await defineResource(`reload_cmd = "kill -HUP ${pid}"`, 'nginx_pid_file = "OUT/nginx.pid"', CONFIRM_SETTING);
    await expectAcceptsAndRejects(fixture.start());
  });

  it('with exec_cmd and a signal', async () => {
    await defineResource(`exec_cmd = ${JSON.stringify(commandLine())}`, 'reload_signal = "HUP"', CONFIRM_SETTING);
    await expectAcceptsAndRejects(fixture.start());
  });

  it('with a shell-wrapped exec_cmd that is restarted', async () => {
    await defineResource(`exec_cmd = "${shellLine()} 2> /dev/null; exit"`, CONFIRM_SETTING);
    await expectAcceptsAndRejects(fixture.start(), /nginx exited/);
  });

  it.skipIf(findDockerSkipReason() !== undefined)('with reload_container', async (context) => {
    const { dockerd, busybox } = requirePeers(context, 'dockerd', 'busybox');
    const docker = await startDocker(dockerd, busybox);
    const originalHost = process.env.DOCKER_HOST;
    process.env.DOCKER_HOST = docker.host;
    onTestFinished(async () => {
      if (originalHost === undefined) delete process.env.DOCKER_HOST;
      else process.env.DOCKER_HOST = originalHost;
      await docker.stop();
    });
    // The container runs this host's nginx.
    const system = ['/usr', '/lib', '/lib64', '/etc/passwd', '/etc/group', '/var/lib/nginx'].filter(existsSync);
    const mounts = [...new Set([...system, dirname(nginx), fixture.outPath('')])];
    await docker.start('proxy', { command: commandLine('stderr'), network: 'host', mounts });
    await defineResource('reload_container = "proxy"', CONFIRM_SETTING);
    await expectAcceptsAndRejects(fixture.start());
  });

  it('without a readable log, and without consuming a piped log', async () => {
    const master = await startNginx('stderr');
    await defineResource(PID_FILE, CONFIRM_SETTING);
    await expectAcceptsAndRejects(
      fixture.start(),
      /rejected or did not receive the reload; see its error log; rolled back/,
    );
    expect(String(master.stderr!.read())).toContain('unknown directive "bad"');
  });
});

describe('confirm_reload = "nginx"', () => {
  it('waits while nginx retries bind() and confirms the reload if it succeeds', async () => {
    await startNginx();
    await defineResource(PID_FILE, CONFIRM_SETTING);
    const renderer = fixture.start();
    await expectLive(renderer, 'one');
    const occupied = await proxies.occupyPort();
    await changeResponse('two', `listen 127.0.0.1:${occupied.port};`);
    await expect.poll(() => fixture.read('error.log'), POLL_OPTIONS).toContain('Address already in use');
    occupied.release();
    await expectLive(renderer, 'two');
    // On a very slow machine, nginx gives up first.
    if (!fixture.read('error.log')!.includes('still could not bind')) expect(fixture.failures).toEqual([]);
  });

  it('waits for a reload that reaches nginx late', async () => {
    const master = await startNginx();
    await defineResource('reload_cmd = "touch OUT/sent"', 'nginx_pid_file = "OUT/nginx.pid"', CONFIRM_SETTING);
    const renderer = fixture.start();
    await expect.poll(() => fixture.read('sent'), POLL_OPTIONS).toBe('');
    // This delay is the test input. A longer delay on a slow machine does not affect the result.
    await sleep(IDLE_MS_MAX + 500);
    master.kill('SIGHUP');
    await expectLive(renderer, 'one');
    expect(fixture.failures).toEqual([]);
  });

  it('detects a fast rejection after reload_cmd, even if the log is unreadable', async () => {
    const { pid } = await startNginx('stderr');
    await changeResponse('two', 'bad;');
    await defineResource(
      `reload_cmd = "kill -HUP ${pid}"`,
      'nginx_pid_file = "OUT/nginx.pid"',
      'reload_cmd_timeout = "90s"',
      CONFIRM_SETTING,
    );
    await expectFailure(fixture.start(), /nginx rejected/);
  });

  it('rolls back a rejected file and confirms the reload of the previous file', async () => {
    await startNginx();
    await defineResource(PID_FILE, CONFIRM_SETTING, 'rollback = true');
    const renderer = fixture.start();
    await expectLive(renderer, 'one');
    await changeResponse('two', 'bad;');
    await expectFailure(renderer, /unknown directive "bad".*; rolled back/);
    expect(fixture.reloads.map(({ ok }) => ok)).toEqual([true, false, true]);
  });

  it('does not attribute a slow reload to the next file', async () => {
    await startNginx();
    await defineResource(PID_FILE, CONFIRM_SETTING, 'reload_cmd_timeout = "1s"');
    const renderer = fixture.start();
    await expectLive(renderer, 'one');
    fixture.reloads.length = 0;
    // nginx blocks until the pipe has a writer.
    execFileSync('mkfifo', [fixture.outPath('slow')]);
    await changeResponse('two', 'include slow;');
    await expectFailure(renderer, /did not complete the reload|still busy/);
    await changeResponse('three', 'bad;');
    await expect.poll(() => fixture.read('nginx.conf'), POLL_OPTIONS).toContain('three');
    await writeFile(fixture.outPath('slow'), '');
    await expectFailure(renderer, /unknown directive "bad"/);
    expect(fixture.reloads.filter(({ ok }) => ok)).toEqual([]);
  });

  it('hides the log if the renderer has secrets', async () => {
    await startNginx();
    await defineResource(PID_FILE, CONFIRM_SETTING);
    await changeResponse('two', 'bad;');
    await writeFile(fixture.outPath('key'), SecretKeys.generateKeyLine('k1'), { mode: 0o600 });
    const renderer = fixture.start({ keyFile: await SecretKeyFile.read(fixture.outPath('key'), silentLogger) });
    await expectFailure(
      renderer,
      /nginx rejected the reload: \(output hidden because it may contain a secret\); rolled back/,
    );
  });

  it('does not mistake a respawned worker for a reload', async () => {
    await startNginx();
    const { master } = await readByPidFile(fixture.outPath('nginx.pid'));
    await defineResource(
      `reload_cmd = "kill -KILL ${master!.workers[0]}"`,
      'nginx_pid_file = "OUT/nginx.pid"',
      CONFIRM_SETTING,
    );
    fixture.start();
    await expect.poll(() => fixture.failures[0]?.message, POLL_OPTIONS).toMatch(/did not receive.*exited on signal 9/);
    expect(fixture.reloads[0]!.ok).toBe(false);
  });

  it('reloads an unchanged file until it is confirmed, but not again after a restart', async () => {
    await startNginx();
    await defineResource(PID_FILE);
    await changeResponse('two', 'bad;');
    const renderer = fixture.start();
    await expect
      .poll(() => renderer.status()[0], POLL_OPTIONS)
      .toMatchObject({ state: 'in sync', reloadConfirmed: false });
    await defineResource(PID_FILE, CONFIRM_SETTING);
    await expectFailure(renderer, /unknown directive "bad"/);
    await changeResponse('three');
    await expectLive(renderer, 'three');
    await fixture.stop();
    fixture.reloads.length = 0;
    await expectLive(fixture.start(), 'three');
    expect(fixture.reloads).toEqual([]);
  });

  it('confirms the start of exec_cmd even if an earlier run confirmed the file', async () => {
    await defineResource(`exec_cmd = ${JSON.stringify(commandLine())}`, CONFIRM_SETTING);
    await expectLive(fixture.start(), 'one');
    await fixture.stop();
    await defineResource('exec_cmd = "true"', CONFIRM_SETTING);
    await expectFailure(fixture.start(), /nginx exited/);
  });

  it('finds a master that a launcher has moved to another process group', async () => {
    // Like tini, a shell with job control starts a new group.
    const launcher = `exec 2> /dev/null; set -m; ${shellLine()} & trap 'kill $!; wait' TERM; wait`;
    await defineResource(`exec_cmd = ${JSON.stringify(['bash', '-c', launcher])}`, CONFIRM_SETTING);
    await expectLive(fixture.start(), 'one');
  });

  it('applies to other resources that share the reload', async () => {
    await startNginx();
    await fixture.put({ '/other': '' });
    await fixture.writeTemplate('other', '{{getv "/other"}}');
    await fixture.writeResource(
      'other',
      `[template]\nsrc = "other"\ndest = "OUT/other.conf"\nkeys = ["/other"]\n${PID_FILE}`,
    );
    await changeResponse('two', 'include other*.conf;');
    await defineResource(PID_FILE, CONFIRM_SETTING);
    const renderer = fixture.start();
    const confirmed = { state: 'in sync', reloadConfirmed: true };
    await expect.poll(() => renderer.status(), POLL_OPTIONS).toMatchObject([confirmed, confirmed]);
    await fixture.put({ '/other': 'bad;' });
    await expect.poll(() => renderer.status(), POLL_OPTIONS).toMatchObject([confirmed, { state: 'failed' }]);
  });
});
