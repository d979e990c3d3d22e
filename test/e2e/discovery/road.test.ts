import { unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { forgetInstances } from '../../../client/registration/forget.ts';
import { dockerObstacle, httpCommand, type RunningDocker, startDocker } from '../../support/docker.ts';
import { findPeer } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../../support/roster.ts';
import { Crowd, follows } from './requests.ts';
import { Actor, childOf, type NginxStage, serviceSource, startNginx, stopNginx } from './stage.ts';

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
const missing = [
  nginxBinary === undefined ? 'nginx' : '',
  dockerd === undefined ? 'docker.io' : '',
  busybox === undefined ? 'busybox-static' : '',
  dockerObstacle() ?? '',
].filter((line) => line !== '');

describe.skipIf(missing.length > 0)(
  `nginx upstreams${missing.length > 0 ? ` (missing: ${missing.join(', ')})` : ''}`,
  () => {
    let docker: RunningDocker;
    let store: RunningRoster;
    let stage: NginxStage;
    let agent: Actor;
    let renderer: Actor;
    let services: string;
    const actors: Actor[] = [];
    const live = new Set<string>();
    const times: string[] = [];

    const act = (args: readonly string[]): Actor => {
      const actor = new Actor(process.execPath, args);
      actors.push(actor);
      return actor;
    };
    const startAgent = async () => {
      const actor = act(
        [rosterMain, 'registrator', '--endpoints', store.endpoint, '--docker', docker.host, '--files', services].concat(
          ['--ip', '127.0.0.1', '--hostname', 'road', '--ttl', String(TTL_SECONDS), '--log-level', 'info'],
        ),
      );
      await actor.says('agent started');
      return actor;
    };
    /** Waits until exactly the live services respond through nginx, and records the time elapsed since `sinceMs`. */
    const followed = async (what: string, sinceMs: number): Promise<number> => {
      const ms = await follows(stage, [...live], sinceMs);
      times.push(`${what}: ${Math.round(ms)} ms`);
      return ms;
    };

    beforeAll(async () => {
      [docker, store, stage] = await Promise.all([
        startDocker(dockerd, busybox),
        startRoster(),
        startNginx(nginxBinary!),
      ]);
      services = stage.folder;
      renderer = act([rosterMain, 'confd', '--watch', '--node', store.endpoint, '--confdir', stage.confDir]);
      agent = await startAgent();
    });

    afterAll(async () => {
      for (const actor of actors) actor.child.kill('SIGKILL');
      await Promise.all(actors.map((actor) => actor.gone));
      if (stage !== undefined) await stopNginx(stage);
      await Promise.all([docker?.stop(), store?.stop()]);
      console.log(times.join('\n'));
    });

    const runContainer = async (name: string) => {
      await docker.start(name, {
        command: httpCommand(8080, name),
        publish: ['8080/tcp'],
        labels: { SERVICE_NAME: 'web' },
      });
      live.add(name);
    };

    it('include services that start', async () => {
      for (const name of ['box-1', 'box-2']) {
        await runContainer(name);
        await followed(`container ${name} started`, performance.now());
      }
      await startFileService();
      await startWrapped();
    });

    let fileService: Actor;
    let filePort: number;
    async function startFileService(): Promise<void> {
      filePort ??= await freePort();
      fileService = act(['-e', serviceSource('from-file', filePort)]);
      await fileService.listening;
      const sinceMs = performance.now();
      // The file is written in one step, as an editor or a package manager would write it.
      await writeFile(
        join(services, 'web.toml'),
        `[[service]]\nname = "web"\nid = "from-file"\nport = ${filePort}\ncheck = { tcp = true, interval = "100ms", fall = 1 }\n`,
      );
      live.add('from-file');
      await followed('service file written', sinceMs);
    }

    let wrapped: Actor;
    async function startWrapped(): Promise<void> {
      wrapped = act(
        [rosterMain, 'registrator', 'exec', '--endpoints', store.endpoint, '--name', 'web', '--id', 'wrapped']
          .concat(['--ip', '127.0.0.1', '--port', String(await freePort()), '--drain', String(DRAIN_MS)])
          .concat(['--ttl', String(TTL_SECONDS), '--log-level', 'warn', '--'])
          .concat([process.execPath, '-e', serviceSource('wrapped', 'env')]),
      );
      await wrapped.listening;
      live.add('wrapped');
      await followed('wrapped command listens', performance.now());
    }

    it('lose no requests while services drain', async () => {
      const crowd = new Crowd(stage.port, 4);
      const drainedMs = performance.now();
      live.delete('wrapped');
      wrapped.child.kill('SIGTERM');
      const tookMs = await followed('wrapped command stopped', drainedMs);
      expect(tookMs, 'left the upstreams before the process stopped').toBeLessThan(DRAIN_MS);
      await wrapped.gone;
      await crowd.stop();
      times.push(`drain: ${crowd.visits} requests, ${crowd.failures} failed`);
      expect(crowd.visits).toBeGreaterThan(50);
      expect(crowd.failures).toBe(0);
      await startWrapped();
    });

    it('drop services that are stopped', async () => {
      live.delete('box-1');
      let sinceMs = performance.now();
      await docker.api('POST', '/containers/box-1/stop');
      await followed('container stopped', sinceMs);
      live.delete('from-file');
      sinceMs = performance.now();
      await unlink(join(services, 'web.toml'));
      await followed('service file removed', sinceMs);
      await fileService.end('SIGTERM');
    });

    it('drop services that are killed', async () => {
      await docker.api('POST', '/containers/box-1/start');
      live.add('box-1');
      await followed('container started again', performance.now());
      await startFileService();

      live.delete('box-2');
      let sinceMs = performance.now();
      await docker.api('POST', '/containers/box-2/kill');
      await followed('container killed', sinceMs);

      live.delete('from-file');
      sinceMs = performance.now();
      fileService.child.kill('SIGKILL');
      await followed('service of a file killed', sinceMs);

      live.delete('wrapped');
      sinceMs = performance.now();
      process.kill(childOf(wrapped.child.pid!), 'SIGKILL');
      await followed("wrapped command's process killed", sinceMs);
      expect(await wrapped.gone).toBe(137);
    });

    it('drop a service within the TTL when its agent is killed, but hold the last one', async () => {
      await startWrapped();
      live.delete('wrapped');
      let sinceMs = performance.now();
      const orphan = childOf(wrapped.child.pid!);
      wrapped.child.kill('SIGKILL');
      expect(await followed('wrapper killed', sinceMs)).toBeLessThan((TTL_SECONDS + 1) * 1000 + SLOW_MACHINE_MS);
      process.kill(orphan, 'SIGKILL');

      agent.child.kill('SIGKILL');
      const client = new Client({ endpoints: [store.endpoint] });
      try {
        await expect.poll(async () => (await client.getPrefix('/services/web/')).kvs, { timeout: 30_000 }).toEqual([]);
        await expect.poll(() => renderer.errors, { timeout: 30_000 }).toContain('holding those that are reachable');
        await followed('last instance held', performance.now());
        live.delete('box-1');
        sinceMs = performance.now();
        await forgetInstances(client, 'web');
        await followed('last instance forgotten', sinceMs);
      } finally {
        client.close();
      }

      live.add('box-1');
      sinceMs = performance.now();
      agent = await startAgent();
      await followed('agent started again', sinceMs);
      live.delete('box-1');
      sinceMs = performance.now();
      await agent.end('SIGTERM');
      await followed('agent stopped', sinceMs);
      expect(renderer.child.exitCode, renderer.errors).toBeNull();
    });
  },
);

/** Allowance for a machine with two busy cores. */
const SLOW_MACHINE_MS = 2000;
