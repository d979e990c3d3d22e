import { unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { forgetInstances } from '../../../client/registration/forget.ts';
import { buildHttpServerCommand, findDockerSkipReason, type RunningDocker, startDocker } from '../../support/docker.ts';
import { findPeer } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../../support/roster.ts';
import { buildServiceSource, findChildPid, type NginxFixture, startNginx, stopNginx, TestProcess } from './harness.ts';
import { LoadGenerator, waitForUpstreams } from './requests.ts';

/**
 * Runs the agent, store, renderer and nginx with real traffic. Containers, a file-defined service and a wrapped command
 * start and stop in every supported way, and the nginx upstreams must track them. The test prints all timings but
 * asserts only those that the TTL guarantees.
 */
const TTL_SECONDS = 3;
const DRAIN_MS = 1500;

const nginxBinary = findPeer('nginx');
const dockerd = findPeer('dockerd');
const busybox = findPeer('busybox');
const missingPackages = [
  nginxBinary === undefined ? 'nginx' : '',
  dockerd === undefined ? 'docker.io' : '',
  busybox === undefined ? 'busybox-static' : '',
  findDockerSkipReason() ?? '',
].filter((line) => line !== '');

describe.skipIf(missingPackages.length > 0)(
  `nginx upstreams${missingPackages.length > 0 ? ` (missing: ${missingPackages.join(', ')})` : ''}`,
  () => {
    let docker: RunningDocker;
    let store: RunningRoster;
    let fixture: NginxFixture;
    let agent: TestProcess;
    let renderer: TestProcess;
    let services: string;
    const actors: TestProcess[] = [];
    const live = new Set<string>();
    const timings: string[] = [];

    const spawnNode = (args: readonly string[]): TestProcess => {
      const actor = new TestProcess(process.execPath, args);
      actors.push(actor);
      return actor;
    };
    const startAgent = async () => {
      const actor = spawnNode(
        [rosterMain, 'registrator', '--endpoints', store.endpoint, '--docker', docker.host, '--files', services].concat(
          ['--ip', '127.0.0.1', '--hostname', 'road', '--ttl', String(TTL_SECONDS), '--log-level', 'info'],
          '--on-stop=release',
        ),
      );
      await actor.waitForLog('agent started');
      return actor;
    };
    /** Waits until exactly the live services respond through nginx, and records the time elapsed since `sinceMs`. */
    const waitForConvergence = async (label: string, sinceMs: number): Promise<number> => {
      const ms = await waitForUpstreams(fixture, [...live], sinceMs);
      timings.push(`${label}: ${Math.round(ms)} ms`);
      return ms;
    };

    beforeAll(async () => {
      [docker, store, fixture] = await Promise.all([
        startDocker(dockerd, busybox),
        startRoster(),
        startNginx(nginxBinary!),
      ]);
      services = fixture.folder;
      renderer = spawnNode([rosterMain, 'confd', '--watch', '--node', store.endpoint, '--confdir', fixture.confDir]);
      agent = await startAgent();
    });

    afterAll(async () => {
      for (const actor of actors) actor.child.kill('SIGKILL');
      await Promise.all(actors.map((actor) => actor.exited));
      if (fixture !== undefined) await stopNginx(fixture);
      await Promise.all([docker?.stop(), store?.stop()]);
      console.log(timings.join('\n'));
    });

    const runContainer = async (name: string) => {
      await docker.start(name, {
        command: buildHttpServerCommand(8080, name),
        publishedPorts: ['8080/tcp'],
        labels: { SERVICE_NAME: 'web' },
      });
      live.add(name);
    };

    it('include services that start', async () => {
      for (const name of ['box-1', 'box-2']) {
        await runContainer(name);
        await waitForConvergence(`container ${name} started`, performance.now());
      }
      await startFileService();
      await startWrapped();
    });

    let fileService: TestProcess;
    let filePort: number;
    async function startFileService(): Promise<void> {
      filePort ??= await freePort();
      fileService = spawnNode(['-e', buildServiceSource('from-file', filePort)]);
      await fileService.listening;
      const sinceMs = performance.now();
      // The file is written in one step, as an editor or a package manager would write it.
      await writeFile(
        join(services, 'web.toml'),
        `[[service]]\nname = "web"\nid = "from-file"\nport = ${filePort}\ncheck = { tcp = true, interval = "100ms", fall = 1 }\n`,
      );
      live.add('from-file');
      await waitForConvergence('service file written', sinceMs);
    }

    let wrapped: TestProcess;
    async function startWrapped(): Promise<void> {
      wrapped = spawnNode(
        [rosterMain, 'registrator', 'exec', '--endpoints', store.endpoint, '--name', 'web', '--id', 'wrapped']
          .concat(['--ip', '127.0.0.1', '--port', String(await freePort()), '--drain', String(DRAIN_MS)])
          .concat(['--ttl', String(TTL_SECONDS), '--log-level', 'warn', '--'])
          .concat([process.execPath, '-e', buildServiceSource('wrapped', 'env')]),
      );
      await wrapped.listening;
      live.add('wrapped');
      await waitForConvergence('wrapped command listens', performance.now());
    }

    it('lose no requests while services drain', async () => {
      const load = new LoadGenerator(fixture.port, 4);
      const drainedMs = performance.now();
      live.delete('wrapped');
      wrapped.child.kill('SIGTERM');
      const tookMs = await waitForConvergence('wrapped command stopped', drainedMs);
      expect(tookMs, 'left the upstreams before the process stopped').toBeLessThan(DRAIN_MS);
      await wrapped.exited;
      await load.stop();
      timings.push(`drain: ${load.requestCount} requests, ${load.failures} failed`);
      expect(load.requestCount).toBeGreaterThan(50);
      expect(load.failures).toBe(0);
      await startWrapped();
    });

    it('drop services that are stopped', async () => {
      live.delete('box-1');
      let sinceMs = performance.now();
      await docker.api('POST', '/containers/box-1/stop');
      await waitForConvergence('container stopped', sinceMs);
      live.delete('from-file');
      sinceMs = performance.now();
      await unlink(join(services, 'web.toml'));
      await waitForConvergence('service file removed', sinceMs);
      await fileService.kill('SIGTERM');
    });

    it('drop services that are killed', async () => {
      await docker.api('POST', '/containers/box-1/start');
      live.add('box-1');
      await waitForConvergence('container started again', performance.now());
      await startFileService();

      live.delete('box-2');
      let sinceMs = performance.now();
      await docker.api('POST', '/containers/box-2/kill');
      await waitForConvergence('container killed', sinceMs);

      live.delete('from-file');
      sinceMs = performance.now();
      fileService.child.kill('SIGKILL');
      await waitForConvergence('service of a file killed', sinceMs);

      live.delete('wrapped');
      sinceMs = performance.now();
      process.kill(findChildPid(wrapped.child.pid!), 'SIGKILL');
      await waitForConvergence("wrapped command's process killed", sinceMs);
      expect(await wrapped.exited).toBe(137);
    });

    it('drop a service within the TTL when its agent is killed, but hold the last instance', async () => {
      await startWrapped();
      live.delete('wrapped');
      let sinceMs = performance.now();
      const orphan = findChildPid(wrapped.child.pid!);
      wrapped.child.kill('SIGKILL');
      expect(await waitForConvergence('wrapper killed', sinceMs)).toBeLessThan(
        (TTL_SECONDS + 1) * 1000 + SLOW_MACHINE_MS,
      );
      process.kill(orphan, 'SIGKILL');

      agent.child.kill('SIGKILL');
      const client = new Client({ endpoints: [store.endpoint] });
      try {
        await expect.poll(async () => (await client.getPrefix('/services/web/')).kvs, { timeout: 30_000 }).toEqual([]);
        await expect.poll(() => renderer.stderr, { timeout: 30_000 }).toContain('holding those that are reachable');
        await waitForConvergence('last instance held', performance.now());
        live.delete('box-1');
        sinceMs = performance.now();
        await forgetInstances(client, 'web');
        await waitForConvergence('last instance forgotten', sinceMs);
      } finally {
        client.close();
      }

      live.add('box-1');
      sinceMs = performance.now();
      agent = await startAgent();
      await waitForConvergence('agent started again', sinceMs);
      live.delete('box-1');
      sinceMs = performance.now();
      await agent.kill('SIGTERM');
      await waitForConvergence('agent stopped', sinceMs);
      expect(renderer.child.exitCode, renderer.stderr).toBeNull();
    });
  },
);

/** Allowance for a machine with two busy cores. */
const SLOW_MACHINE_MS = 2000;
