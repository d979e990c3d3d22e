import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseCommandBlocks, runPage } from '../docs/pages.ts';
import { buildHttpServerCommand, findDockerSkipReason, type RunningDocker, startDocker } from '../support/docker.ts';
import { findExecutable, releaseDir } from '../support/executable.ts';
import { NPM_OFFLINE_ENV, requireDownload } from '../support/offline.ts';
import { findPeer, requirePeers } from '../support/peers.ts';
import { SOAK_ONLY } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { copyCheckout } from './checkout.ts';
import { findVolumePath, inspect, NETWORK, startServices, toContainerName } from './compose.ts';
import { importBaseImage } from './image.ts';
import { listLibraries } from './libraries.ts';
import { importNodeImage } from './node-image.ts';

const PAGE = fileURLToPath(new URL('../../docs/deploy.md', import.meta.url));
const MIGRATION_PAGE = fileURLToPath(new URL('../../docs/from-registrator.md', import.meta.url));
const EXAMPLE = fileURLToPath(new URL('../../examples/compose-haproxy/compose.yaml', import.meta.url));
const DOCKERFILE = fileURLToPath(new URL('../../packaging/docker/executable.Dockerfile', import.meta.url));
const [dockerd, docker, busybox] = [findPeer('dockerd'), findPeer('docker'), findPeer('busybox')];
const executable = findExecutable();
const canRun = [dockerd, docker, busybox, executable].every((found) => found !== undefined);
const MEGABYTE = 1e6;
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };

describe.skipIf(!canRun || findDockerSkipReason() !== undefined)('container image', () => {
  let engine: RunningDocker;
  let directory = '';
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-containers-'));
    // Isolate the engine's network, because the docs publish port 2379, which may be in use on this host. Let the
    // engine choose its storage driver: `vfs` copies whole images, which takes minutes.
    engine = await startDocker(dockerd, busybox, { isolated: true, flags: ['--storage-driver='] });
    const [, base] = /^ARG BASE=(.*)$/m.exec(await readFile(DOCKERFILE, 'utf8'))!;
    await importBaseImage(engine, base!, executable!, busybox!);
    await cp(dirname(DOCKERFILE), join(directory, 'checkout/packaging/docker'), { recursive: true });
    // The docs assume that the executable was built on linux-x64, the most common platform.
    await cp(releaseDir, join(directory, 'checkout/release/linux-x64'), { recursive: true });
  });
  afterAll(async () => {
    await engine?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  it('builds and runs as documented', async () => {
    const [, section] = (await readFile(PAGE, 'utf8')).split(/^## Containers$/m);
    const [, build, run] = parseCommandBlocks(section!);
    const enter = { commands: `cd ${join(directory, 'checkout')}`, printed: undefined };
    const env = { DOCKER_HOST: engine.host, DOCKER_BUILDKIT: '0', HOME: directory };
    const [, , printed] = await runPage([enter, build!, run!], '', { env });
    expect(printed).toContain('is healthy');
    expect(await inspect(engine, 'roster')).toMatchObject({ Config: { User: '10001:10001' } });
    const readImageSize = async (image: string) =>
      ((await engine.api('GET', `/images/${image}/json`)) as { Size: number }).Size;
    process.stdout.write(`image: ${Math.round((await readImageSize('roster')) / MEGABYTE)} MB\n`);
    // The image should contain only the executable and its required libraries.
    const bytes = [executable!, ...listLibraries(executable!)].reduce((sum, path) => sum + statSync(path).size, 0);
    expect(await readImageSize('roster')).toBeLessThan(bytes + MEGABYTE);
    expect(await engine.api('GET', '/containers/roster/logs?stderr=1')).not.toContain('is accessible to other users');
    await engine.api('DELETE', '/containers/roster?force=1');
  });

  it('also builds from the npm tarball', SOAK_ONLY, async (context) => {
    await importNodeImage(engine, 'node:26-slim', requireDownload(context, 'imageCache'), busybox!);
    await copyCheckout(join(directory, 'checkout'));
    const build = 'npm pack --silent && docker build --quiet --file packaging/docker/Dockerfile --tag roster-npm .';
    const use = 'docker run --rm --entrypoint rosterctl roster-npm version';
    const env = {
      ...NPM_OFFLINE_ENV,
      DOCKER_HOST: engine.host,
      DOCKER_BUILDKIT: '0',
      HOME: directory,
      npm_config_ignore_scripts: 'true',
    };
    const commands = `cd ${join(directory, 'checkout')}\n${build}\n${use}`;
    const [printed] = await runPage([{ commands, printed: undefined }], '', { env });
    expect(printed).toContain('rosterctl version: ');
  });

  it('has a variant with a shell', async () => {
    const build =
      'docker build --quiet --target shell --tag roster-shell --file packaging/docker/executable.Dockerfile release/linux-x64';
    const use = "docker run --rm --read-only --entrypoint sh roster-shell -c 'rosterctl version'";
    const env = { DOCKER_HOST: engine.host, DOCKER_BUILDKIT: '0', HOME: directory };
    const commands = `cd ${join(directory, 'checkout')}\n${build}\n${use}`;
    const [printed] = await runPage([{ commands, printed: undefined }], '', { env });
    expect(printed).toContain('rosterctl version: ');
  });

  it('replaces Consul and registrator using the Compose file from the migration guide', async (context) => {
    const { 'docker-compose': program } = requirePeers(context, 'docker-compose');
    const options = { cwd: directory, env: { PATH: process.env.PATH, DOCKER_HOST: engine.host, HOME: directory } };
    const compose = async (...args: string[]) =>
      (await promisify(execFile)(program, ['--project-name', 'pair', ...args], options)).stdout;
    const [, documented] = /^```yaml\n(.*?)^```$/ms.exec(await readFile(MIGRATION_PAGE, 'utf8'))!;
    const up = async (addressFlag: string) => {
      const text = documented!.replace('/var/run/docker.sock', engine.socketPath).replace('--internal', addressFlag);
      await writeFile(join(directory, 'compose.yaml'), text);
      await compose('up', '--detach');
    };
    const runInApp = (...args: string[]) => compose('exec', '-T', 'app', 'busybox', ...args);
    const queryCatalog = async (path: string): Promise<unknown> =>
      JSON.parse(await runInApp('wget', '-qO-', `http://consul:8500/v1/catalog/${path}`));
    const app = {
      image: engine.image,
      command: buildHttpServerCommand(80, 'hello'),
      ports: ['8080:80'],
      environment: ['SERVICE_NAME=web', 'SERVICE_CHECK_HTTP=/'],
    };
    await writeFile(join(directory, 'compose.override.yaml'), JSON.stringify({ services: { app } }));
    try {
      await up('--internal');
      const { IPAddress, Gateway } = (await inspect(engine, 'pair-app-1')).NetworkSettings.Networks.pair_default!;
      await expect
        .poll(() => runInApp('nslookup', '-type=a', 'web.service.consul', 'consul:8600'), POLL_OPTIONS)
        .toContain(IPAddress);
      expect(await queryCatalog('services')).toEqual({ web: [] });

      await up(`--ip=${Gateway}`);
      await expect
        .poll(() => queryCatalog('service/web'), POLL_OPTIONS)
        .toMatchObject([{ ServiceAddress: Gateway, ServicePort: 8080 }]);

      await up('');
      await expect.poll(() => compose('logs', 'consul'), POLL_OPTIONS).toContain("cannot see the host's address");
      await expect.poll(() => queryCatalog('services'), POLL_OPTIONS).toEqual({});
    } finally {
      await compose('down', '--volumes', '--timeout', '0');
    }
  });

  it('runs the Compose example, in which HAProxy follows a service that is scaled up and down', async (context) => {
    const { 'docker-compose': program, haproxy } = requirePeers(context, 'docker-compose', 'haproxy');
    const { services } = parse(await readFile(EXAMPLE, 'utf8'));
    for (const { image } of [services.haproxy, services.web])
      await importBaseImage(engine, image, haproxy, busybox!, { includesExecutable: true });
    const env = { PATH: process.env.PATH, DOCKER_HOST: engine.host, DOCKER_SOCKET: engine.socketPath, HOME: directory };
    const compose = async (...args: string[]) =>
      (await promisify(execFile)(program, ['--file', EXAMPLE, ...args], { env })).stdout;
    const requests = 'for i in 1 2 3 4 5 6; do busybox wget -qO- http://haproxy/ || exit; done';
    const countResponders = async () =>
      new Set((await compose('exec', '-T', 'haproxy', 'sh', '-c', requests)).trim().split('\n')).size;
    try {
      for (const [count, ...flags] of [[2], [3, '--scale', 'web=3'], [1, '--scale', 'web=1']] as const) {
        await compose('up', '--detach', ...flags);
        await expect.poll(countResponders, POLL_OPTIONS).toBe(count);
      }
      // Exits with an error while a render or reload is failing.
      await expect.poll(() => compose('exec', '-T', 'store', 'rosterctl', 'failing'), POLL_OPTIONS).toBeDefined();
    } finally {
      await compose('down', '--volumes', '--timeout', '0');
    }
  });

  it('runs the compose.yaml services unprivileged, with a read-only root file system', async () => {
    const names = await startServices(engine);
    for (const name of ['a', 'b', 'c'].map(toContainerName))
      await expect
        .poll(() => inspect(engine, name), POLL_OPTIONS)
        .toMatchObject({ State: { Health: { Status: 'healthy' } } });

    await engine.start('shop', {
      command: buildHttpServerCommand(8080, 'hello'),
      publishedPorts: ['8080/tcp'],
      env: ['SERVICE_NAME=web'],
      network: NETWORK,
    });
    const address = (await inspect(engine, 'shop')).NetworkSettings.Networks[NETWORK]!.IPAddress;
    const rendered = join(await findVolumePath(engine, 'rendered'), 'upstreams.conf');
    await expect.poll(() => readFile(rendered, 'utf8'), POLL_OPTIONS).toContain(`server ${address}:8080 `);

    // PID 1 has no default signal actions, so a process that does not handle SIGTERM would be killed after the timeout.
    for (const name of names.reverse()) {
      await engine.api('POST', `/containers/${name}/stop?t=60`);
      const log = await engine.api('GET', `/containers/${name}/logs?stderr=1&tail=20`);
      expect(await inspect(engine, name), `${name} said:\n${log}`).toMatchObject({
        State: { ExitCode: 0 },
        RestartCount: 0,
      });
    }
  });
});
