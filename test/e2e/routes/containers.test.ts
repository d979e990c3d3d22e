import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { afterAll, beforeAll, beforeEach, describe, expect, it, type TestContext } from 'vitest';
import { PROXY_NAMES } from '../../../confd/proxies/proxies.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { buildHttpServerCommand, findDockerSkipReason, type RunningDocker, startDocker } from '../../support/docker.ts';
import { findPeer, requirePeers } from '../../support/peers.ts';
import { type RunningRoster, rosterMain, startRoster } from '../../support/roster.ts';
import { SOAK_ONLY, TIER } from '../../support/tier.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';
import { Balancer } from './balancer.ts';
import { ComposeProject } from './compose-project.ts';

const HOSTS = ['host1', 'host2'];
const REQUEST_PAUSE_MS = 10;
const ONE = ['--replicas=1'];
const [dockerd, busybox] = [findPeer('dockerd'), findPeer('busybox')];
const canRun = [dockerd, busybox, ...PROXY_NAMES.map((proxy) => findPeer(proxy))].every((found) => found !== undefined);

/** Resolves with the body, or with the failure. */
async function request(port: number, host = 'shop.localhost'): Promise<string> {
  // Without a pause, the load takes all the CPU time that it can get.
  if (TIER !== 'soak') await sleep(REQUEST_PAUSE_MS);
  return new Promise((resolve) => {
    const call = get({ host: '127.0.0.1', port, agent: false, headers: { host } }, (response) => {
      const describe = (chunks: Buffer[]) =>
        response.statusCode === 200 ? chunks.join('').trim() : `status ${response.statusCode}`;
      response.toArray().then(describe, String).then(resolve, resolve);
    });
    call.on('error', (error) => resolve(String(error)));
  });
}

describe.skipIf(!canRun || findDockerSkipReason() !== undefined)('on two hosts', () => {
  let store: RunningRoster;
  const engines = new Map<string, RunningDocker>();
  const agents: ChildProcess[] = [];
  const balancers = PROXY_NAMES.map((proxy) => new Balancer(proxy));
  const ctl = async (command: string): Promise<string> => {
    const { code, stdout, stderr } = await rosterctl([
      '--endpoints',
      store.endpoint,
      ...CTL_TIMEOUT_FLAGS,
      ...command.split(' '),
    ]);
    expect(code, `${command}: ${stderr}`).toBe(0);
    return stdout;
  };
  const run = (host: string, name: string, { service = 'shop', hasHealthCheck = true } = {}) =>
    engines.get(host)!.start(name, {
      command: buildHttpServerCommand(8080, `${host}/${name}`),
      publishedPorts: ['8080/tcp'],
      labels: { 'roster.name': service, 'roster.route': `${service}.localhost` },
      ...(hasHealthCheck && { health: '/bin/busybox wget -q -O - 127.0.0.1:8080' }),
    });

  beforeAll(async () => {
    store = await startRoster();
    for (const host of HOSTS) {
      const engine = await startDocker(dockerd, busybox);
      engines.set(host, engine);
      const flags = ['--endpoints', store.endpoint, '--docker', engine.host, '--hostname', host, '--allow-loopback'];
      agents.push(spawn(process.execPath, [rosterMain, 'registrator', ...flags], { stdio: 'ignore' }));
    }
    for (const balancer of balancers) await balancer.open(store);
  });
  // Starting a balancer uses expect.poll(), which beforeAll() does not allow.
  beforeEach(async () => {
    for (const balancer of balancers) if (balancer.renderer === undefined) await balancer.start();
  });
  afterAll(async () => {
    for (const balancer of balancers) if (balancer.directory !== undefined) await balancer.close();
    for (const agent of agents) if (agent.kill()) await once(agent, 'exit');
    for (const engine of engines.values()) await engine.stop();
    await store?.stop();
  });

  it('replaces every container under load, and no request reaches a stopped one', async () => {
    for (const host of HOSTS) await run(host, 'old');
    await ctl('service wait shop --healthy 2 --rendered --timeout 1m');

    let isDone = false;
    const loads = balancers.map(async ({ httpPort, proxy }) => {
      const answers = new Set<string>();
      const isComplete = () => HOSTS.every((host) => answers.has(`${host}/new`));
      const send = async () => {
        for (let extra = 0; !isDone || (!isComplete() && extra++ < 100);) answers.add(await request(httpPort));
      };
      await Promise.all([send(), send()]);
      // Caddy can reset a new connection while it reloads.
      return [...answers].filter((answer) => proxy !== 'caddy' || !/ECONNRESET|hang up/.test(answer)).sort();
    });
    try {
      for (const [host, { api }] of engines) {
        await run(host, 'new');
        await ctl('service wait shop --healthy 3 --rendered --timeout 1m');
        await ctl(`service drain shop ${host}:old:8080 --wait`);
        await api('DELETE', '/containers/old?force=1');
      }
    } finally {
      isDone = true;
    }
    for (const [index, answers] of (await Promise.all(loads)).entries())
      expect(answers, PROXY_NAMES[index]).toEqual(['host1/new', 'host1/old', 'host2/new', 'host2/old']);
    const { stdout } = await rosterctl(['--endpoints', store.endpoint, ...CTL_TIMEOUT_FLAGS, 'route', 'list']);
    expect(stdout).toMatch(/^shop\.localhost +shop +2\/[23] /m);
    // Their health checks would slow down the remaining tests.
    for (const { api } of engines.values()) await api('DELETE', '/containers/new?force=1');
  });

  describe('rosterctl deploy', () => {
    const createProject = (context: TestContext, service: string): Promise<ComposeProject> => {
      const { 'docker-compose': plugin } = requirePeers(context, 'docker', 'docker-compose');
      return ComposeProject.create({ service, plugin, engine: engines.get('host1')!, endpoint: store.endpoint });
    };
    const listDrains = (service: string): Promise<string> =>
      ctl(`get --prefix --keys-only /_roster/overrides/${service}/`);

    /** Sends requests through HAProxy during `action`, and then until `last` has answered. Resolves with the distinct answers. */
    async function collectAnswers(service: string, last: string, action: () => Promise<void>): Promise<string[]> {
      const { httpPort } = balancers.find(({ proxy }) => proxy === 'haproxy')!;
      const answers = new Set<string>();
      let isDone = false;
      const send = async (): Promise<void> => {
        for (let extra = 0; !isDone || (!answers.has(last) && extra++ < 100);)
          answers.add(await request(httpPort, `${service}.localhost`));
      };
      const load = send();
      try {
        await action();
      } finally {
        isDone = true;
        await load;
      }
      return [...answers].sort();
    }

    it('deploys without a failed request, and rolls back containers that are unhealthy or have a broken route', async (context) => {
      const project = await createProject(context, 'web');
      // The other host has healthy containers with the names of an old and a new container.
      await Promise.all(
        ['dep-web-1', 'dep-web-3'].map((name) => run('host2', name, { service: 'web', hasHealthCheck: false })),
      );
      await project.deploy('v1');
      await ctl('service wait web --healthy 4 --rendered --timeout 1m');

      const answers = await collectAnswers('web', 'v2', async () => {
        const old = await project.listContainers();
        await expect(project.deploy('broken', ['--timeout=2s'])).rejects.toThrow(/Removing .*timed out after 2s/s);
        await expect(project.deploy('misspelled', ONE)).rejects.toThrow(/Removing .*unknown option/s);
        expect(await project.listContainers()).toEqual(old);
        expect(await listDrains('web')).toBe('');
        await project.deploy('v2', ['--skip-analysis']);
      });
      expect(answers).toEqual(['host2/dep-web-1', 'host2/dep-web-3', 'v1', 'v2']);
      expect(await project.listVersions()).toEqual(['v2 running', 'v2 running']);
      expect(await listDrains('web')).toBe('');
    });

    it('rolls back a first deploy, but keeps new containers that are the last to serve', async (context) => {
      const project = await createProject(context, 'solo');
      await expect(project.deploy('misspelled', ONE)).rejects.toThrow('routes that are not served');
      expect(await project.listVersions()).toEqual(['']);
      await project.deploy('v1', ONE);
      await ctl('service maintenance solo --all');
      await expect(project.deploy('misspelled', ONE)).rejects.toThrow('Kept the new containers');
      expect(await project.listVersions()).toEqual(['misspelled running', 'v1 running']);
    });

    it('covers every port, and drops a route or a name only on request', async (context) => {
      const project = await createProject(context, 'multi');
      const deploy = (version: string, labels: object, ...flags: string[]) => {
        const all = { version, 'roster.name': 'multi', 'roster.8081.route': 'two.localhost', ...labels };
        const ports = ['127.0.0.1::8080', '127.0.0.1::8081'];
        return project.deploy(version, [...ONE, ...flags], { labels: all, ports });
      };
      await deploy('v1', { 'roster.8080.route': 'one.localhost' });
      await expect(deploy('v2', { 'roster.name': 'other' })).rejects.toThrow(/as other-8080 .* not as multi-8080/);
      await expect(deploy('v2', {})).rejects.toThrow(/"one.localhost" would have no serving instance.*--drop-routes/s);
      expect(await project.listVersions()).toEqual(['v1 running', 'v2 running']);
      await deploy('v3', {}, '--drop-routes');
      expect(await project.listVersions()).toEqual(['v3 running']);
      const renamed = ['v4', { 'roster.name': 'other' }, '--drop-routes'] as const;
      for (const _attempt of [1, 2])
        await expect(deploy(...renamed)).rejects.toThrow('rosterctl route move two.localhost other-8081');
      await ctl('route move two.localhost other-8081');
      await deploy(...renamed);
      expect(await project.listVersions()).toEqual(['v4 running']);
      expect((await listDrains('multi-8080')) + (await listDrains('multi-8081'))).toBe('');
    });

    it('rejects containers that fail real requests, and shows their log', async (context) => {
      const project = await createProject(context, 'faulty');
      await project.deploy('v1');
      const old = await project.listContainers();
      const script = `trap 'exit 0' TERM; /bin/busybox mkdir -p /www/cgi-bin; echo 'no database' >&2
        printf '#!/bin/sh\\necho "Status: 500 Error"; echo' > /www/cgi-bin/index.cgi; /bin/busybox chmod +x /www/cgi-bin/index.cgi
        /bin/busybox httpd -f -p 8080 -h /www & wait`;
      const overrides = { command: ['/bin/sh', '-c', script], healthcheck: { test: 'exit 0', interval: '1s' } };
      const answers = await collectAnswers('faulty', 'v1', async () => {
        await expect.poll(() => ctl('route list faulty --traffic')).toMatch(/ 2\/2 +[1-9]/);
        await expect(project.deploy('v2', [], overrides)).rejects.toThrow(
          /End of the log of dep-faulty-3:\n {2}no database\n.*rejected "faulty": the new instances failed 100%/s,
        );
      });
      expect(answers).toEqual(['status 500', 'v1']);
      expect(await project.listContainers()).toEqual(old);
      expect(await listDrains('faulty')).toBe('');
    });

    it('can be interrupted at each step and run again', SOAK_ONLY, async (context) => {
      const project = await createProject(context, 'api');
      const interrupt = async (signal: NodeJS.Signals, step: string, flags: string[] = []): Promise<void> => {
        const running = project.startDeploy(flags);
        running.child.stderr!.on('data', (text) => String(text).includes(step) && running.child.kill(signal));
        await expect(running).rejects.toThrow(step);
      };
      await project.deploy('v1');
      await project.define('v2');
      const answers = await collectAnswers('api', 'v2', async () => {
        await interrupt('SIGTERM', 'Analyzing');
        await interrupt('SIGKILL', 'Analyzing');
        await interrupt('SIGKILL', 'Draining', ['--skip-analysis']);
        expect(await project.deploy('v2')).toContain('Deployed api.');
      });
      expect(answers).toEqual(['v1', 'v2']);
      expect(await project.listVersions()).toEqual(['v2 running', 'v2 running']);
      expect(await listDrains('api')).toBe('');
    });
  });
});
