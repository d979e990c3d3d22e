import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { PROXY_NAMES } from '../../../confd/proxies/proxies.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { buildHttpServerCommand, findDockerSkipReason, startDocker } from '../../support/docker.ts';
import { requirePeers } from '../../support/peers.ts';
import { rosterMain, startRoster } from '../../support/roster.ts';
import { Balancer } from './balancer.ts';

const HOSTS = ['host1', 'host2'];

/** Resolves with the body, or with the failure. */
function request(port: number): Promise<string> {
  return new Promise((resolve) => {
    const call = get({ host: '127.0.0.1', port, agent: false, headers: { host: 'shop.localhost' } }, (response) => {
      const describe = (chunks: Buffer[]) =>
        response.statusCode === 200 ? chunks.join('').trim() : `status ${response.statusCode}`;
      response.toArray().then(describe, String).then(resolve, resolve);
    });
    call.on('error', (error) => resolve(String(error)));
  });
}

it.skipIf(findDockerSkipReason())(
  'replaces every container on two hosts under load, and no request reaches a stopped one',
  { timeout: 240_000 },
  async (context) => {
    const { dockerd, busybox } = requirePeers(context, 'dockerd', 'busybox', ...PROXY_NAMES);
    const store = await startRoster();
    onTestFinished(() => store.stop());
    const ctl = async (command: string) => {
      const { code, stderr } = await rosterctl([
        '--endpoints',
        store.endpoint,
        '--command-timeout=30s',
        ...command.split(' '),
      ]);
      expect(code, `${command}: ${stderr}`).toBe(0);
    };
    const engines = [];
    for (const host of HOSTS) {
      const engine = await startDocker(dockerd, busybox);
      onTestFinished(() => engine.stop());
      const flags = ['--endpoints', store.endpoint, '--docker', engine.host, '--hostname', host, '--allow-loopback'];
      const agent: ChildProcess = spawn(process.execPath, [rosterMain, 'registrator', ...flags], { stdio: 'ignore' });
      onTestFinished(async () => void (agent.kill() && (await once(agent, 'exit'))));
      const run = (name: string) =>
        engine.start(name, {
          command: buildHttpServerCommand(8080, `${host}/${name}`),
          publishedPorts: ['8080/tcp'],
          labels: { 'roster.name': 'shop', 'roster.route': 'shop.localhost' },
          health: '/bin/busybox wget -q -O - 127.0.0.1:8080',
        });
      await run('old');
      engines.push({ host, run, api: engine.api });
    }
    const balancers = PROXY_NAMES.map((proxy) => new Balancer(proxy));
    for (const balancer of balancers) {
      onTestFinished(() => balancer.close());
      await balancer.open(store);
      await balancer.start();
    }
    await ctl('service wait shop --healthy 2 --rendered --timeout 1m');

    let isDone = false;
    const loads = balancers.map(async ({ httpPort, proxy }) => {
      const answers = new Set<string>();
      const isComplete = () => HOSTS.every((host) => answers.has(`${host}/new`));
      const send = async () => {
        for (let extra = 0; !isDone || (!isComplete() && extra++ < 100); ) answers.add(await request(httpPort));
      };
      await Promise.all([send(), send()]);
      // Caddy can reset a new connection while it reloads.
      return [...answers].filter((answer) => proxy !== 'caddy' || !/ECONNRESET|hang up/.test(answer)).sort();
    });
    try {
      for (const { host, run, api } of engines) {
        await run('new');
        await ctl('service wait shop --healthy 3 --rendered --timeout 1m');
        await ctl(`service drain shop ${host}:old:8080 --wait`);
        await api('DELETE', '/containers/old?force=1');
      }
    } finally {
      isDone = true;
    }
    for (const [index, answers] of (await Promise.all(loads)).entries())
      expect(answers, PROXY_NAMES[index]).toEqual(['host1/new', 'host1/old', 'host2/new', 'host2/old']);
    const { stdout } = await rosterctl(['--endpoints', store.endpoint, 'route', 'list']);
    expect(stdout).toMatch(/^shop\.localhost +shop +2\/[23] /m);
  },
);
