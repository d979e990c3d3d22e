/** Runs the commands of the README and of docs/routes.md on hosts with systemd, and operates them under load. */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { PROXY_NAMES, type ProxyName } from '../../confd/proxies/proxies.ts';
import { hasCommit } from '../e2e/cluster/releases.ts';
import { BootedSystemd } from '../packaging/booted.ts';
import { DebianHosts } from '../packaging/debian-hosts.ts';
import { buildPackages } from '../packaging/old-package.ts';
import { findExecutable } from '../support/executable.ts';
import { findPeer, requirePeers } from '../support/peers.ts';
import { LAST_RELEASED } from '../support/released-versions.ts';
import { TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { parseCommandBlocks, readPage } from './pages.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 250 };
const MEMBER = '10.0.0.1';
const BALANCERS: Record<ProxyName, string> = { caddy: '10.0.0.4', nginx: '10.0.0.5', haproxy: '10.0.0.6' };
const [HOST, OTHER_HOST] = ['10.0.0.7', '10.0.0.8'] as const;
const ALL_HOSTS = [MEMBER, ...Object.values(BALANCERS), HOST, OTHER_HOST];
const SITE = 'shop.example.com';

interface Outcome {
  url: string;
  answer?: string;
  failure?: string;
  wasIdle?: boolean;
}

function findCommand(page: string, start: string): string {
  const lines = parseCommandBlocks(readPage(page)).flatMap(({ commands }) => commands.split('\n'));
  return lines.find((line) => line.startsWith(start))!;
}

/** Like the README's application, it drops its open requests on SIGTERM. */
const SERVER_MJS = `import { createServer } from "node:http";
const answer = (request, response) => setTimeout(() => response.end(process.env.NAME), 1000 * request.url.split("?")[1]);
createServer(answer).listen(process.env.PORT);`;

/** The image `shop` answers with $NAME. It listens after a second, and drops its open requests on SIGTERM. */
const buildDockerSetup = (
  busybox: string,
) => `mkdir /run/proc; mount -t proc proc /run/proc; mount --bind /run/proc/sys/net /proc/sys/net
echo 'DOCKER_OPTS=--storage-driver=vfs --iptables=false --ip-masq=false' > /etc/default/docker
systemctl enable docker; systemctl start multi-user.target docker
mkdir -p /image/bin /image/www/cgi-bin /root/.docker/cli-plugins; cd /image
cp ${busybox} bin/; ln -s busybox bin/sh
printf '#!/bin/sh\\nbusybox sleep $QUERY_STRING\\necho Content-Type: text/plain; echo; echo $NAME' > www/cgi-bin/wait
printf '#!/bin/sh\\ntrap "$ON_TERM" TERM; busybox sleep 1; busybox httpd -f -p 8080 -h /www & wait; wait' > bin/start
chmod +x www/cgi-bin/wait bin/start
tar -c . | docker import -c 'CMD ["/bin/start"]' -c 'ENV NAME=first ON_TERM=exit' - shop
ln -s /opt/program/docker-compose /root/.docker/cli-plugins/`;

/** An application that only systemd's ordering stops after the drain. */
const PLAIN_SERVICE_SETUP = `printf '[Service]\\nEnvironment=NAME=plain\\nExecStart=/image/bin/busybox httpd -f -p 9000 -h /image/www
[Install]\\nWantedBy=multi-user.target\\n' > /etc/systemd/system/plain.service
systemctl enable --now plain
printf '[[service]]\\nname = "shop"\\nport = 9000\\nroutes = ["${SITE}"]\\n' > /etc/roster/services.d/plain.toml`;

const canRun =
  process.env.ROSTER_TEST_NETWORK !== 'host' &&
  findExecutable() !== undefined &&
  BootedSystemd.findSkipReason() === undefined;
/** Building the released package takes minutes, so the other tiers only reinstall this version on two hosts. */
const startsFromRelease = TIER === 'soak' && hasCommit(LAST_RELEASED.commit);

// Each test builds on the state left by the previous one.
describe.skipIf(!canRun)('routine operations', () => {
  let directory = '';
  let hosts: DebianHosts;
  const run = (address: string, script: string) =>
    hosts.run(address, `export HOME=/root ETCDCTL_ENDPOINTS=${MEMBER}; cd /root\n${script}`);
  const ctl = (command: string) => run(MEMBER, `rosterctl ${command}`);
  const onBalancers = (action: (proxy: ProxyName, address: string) => Promise<unknown>) =>
    Promise.all(PROXY_NAMES.map((proxy) => action(proxy, BALANCERS[proxy])));

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-operations-'));
    hosts = new DebianHosts(directory, '/');
    await Promise.all(ALL_HOSTS.map((address) => hosts.boot(address)));
    await Promise.all(ALL_HOSTS.map((address) => run(address, `ip route add default via ${MEMBER}`)));
    hosts.install(MEMBER, process.execPath);
    cpSync(new URL('keep-alive-load.mjs', import.meta.url), join(hosts.sharedDir, 'load.mjs'));
  });
  beforeEach((context) => {
    requirePeers(context, ...PROXY_NAMES, 'dockerd', 'docker', 'docker-compose', 'busybox', 'jq', 'curl');
    context.onTestFailed(async () => void process.stderr.write(await hosts.readLogs()));
  });
  afterAll(async () => {
    await hosts?.close();
    rmSync(directory, { recursive: true, force: true });
  });

  /** The outcomes of the current load's requests, for each proxy. */
  function readLoad(): Outcome[][] {
    const lines = readFileSync(join(hosts.sharedDir, 'load.log'), 'utf8').split('\n').slice(0, -1);
    const outcomes = lines.map((line): Outcome => JSON.parse(line));
    return PROXY_NAMES.map((proxy) => outcomes.filter(({ url }) => url.includes(BALANCERS[proxy])));
  }

  const listAnswers = (outcomes = readLoad().flat()) =>
    [...new Set(outcomes.flatMap(({ answer }) => answer ?? []))].sort();
  const waitForAnswer = (answer: string) =>
    expect
      .poll(() => readLoad().map(listAnswers), POLL_OPTIONS)
      .toEqual(PROXY_NAMES.map(() => expect.arrayContaining([answer])));

  /** Reports the cost of `action`, and resolves to the distinct answers. */
  async function underLoad(
    title: string,
    action: () => Promise<unknown>,
    { path = '/cgi-bin/wait', host = SITE, mayFail = false } = {},
  ): Promise<string[]> {
    const urls = PROXY_NAMES.map((proxy) => `http://${BALANCERS[proxy]}${path}`).join(' ');
    await run(
      MEMBER,
      `cd /opt/program; : > load.log; systemd-run --same-dir --collect --unit load node load.mjs load.log ${host} ${urls}`,
    );
    try {
      await expect.poll(() => readLoad().every(({ length }) => length > 0), POLL_OPTIONS).toBe(true);
      await action();
    } finally {
      await run(MEMBER, 'systemctl stop load');
    }
    for (const [at, outcomes] of readLoad().entries()) {
      const proxy = PROXY_NAMES[at];
      const failed = outcomes.filter(({ failure }) => failure !== undefined);
      const { idle = [], other = [] } = Object.groupBy(failed, ({ wasIdle }) => (wasIdle ? 'idle' : 'other'));
      const counts = `${outcomes.length} requests, ${other.length} failed, ${idle.length} lost on an idle connection`;
      process.stderr.write(`${title}, ${proxy}: ${counts}\n`);
      // At a reload, Debian's nginx closes idle connections, and Caddy can also reset new ones.
      if (proxy !== 'caddy' && !mayFail) expect.soft(proxy === 'nginx' ? other : failed, proxy).toEqual([]);
    }
    return listAnswers();
  }

  /** Runs the guide's `docker run`. */
  async function startContainer(address: string, flags: string): Promise<void> {
    const command = findCommand('docs/routes.md', 'docker run').replace(HOST, address);
    await run(address, command.replace('docker run', `$& ${flags}`));
  }

  it("stops and starts the instances of the README's example", async () => {
    const start = (address: string, unit: string, command: string) =>
      hosts.run(
        address,
        `systemd-run --unit roster-example-${unit} --working-directory /root -E NAME=${unit} -E HOME=/root ${command}`,
      );
    const exec = findCommand('README.md', 'roster registrator exec');
    const stop = (address: string, unit: string) =>
      hosts.run(
        address,
        `systemctl kill --kill-who=main roster-example-${unit}
        while systemctl is-active --quiet roster-example-${unit}; do sleep 0.1; done`,
      );
    await onBalancers(async (proxy, address) => {
      hosts.install(address, process.execPath);
      await run(address, `echo '${SERVER_MJS}' > server.mjs`);
      await start(address, 'store', findCommand('README.md', 'roster serve'));
      await start(address, 'proxy', findCommand('README.md', 'roster confd').replace('nginx', proxy));
      await Promise.all(['a', 'b'].map((unit) => start(address, unit, exec)));
      const list = () => hosts.run(address, 'rosterctl route list || true');
      await expect.poll(list, POLL_OPTIONS).toMatch(/2\/2 +active/);
    });
    const answers = await underLoad(
      'README',
      async () => {
        await waitForAnswer('a');
        await onBalancers((_, address) => stop(address, 'a').then(() => start(address, 'c', exec)));
        await waitForAnswer('c');
        await onBalancers((_, address) => stop(address, 'b'));
      },
      { path: ':8080/', host: 'web.localhost' },
    );
    expect(answers).toEqual(['a', 'b', 'c']);
    await onBalancers((_, address) => run(address, 'systemctl kill --signal=KILL "roster-example-*"'));
  });

  it('sets up the hosts of docs/routes.md', { timeout: 1_200_000 }, async () => {
    if (startsFromRelease) {
      cpSync(join(await buildPackages(), 'old.deb'), join(hosts.sharedDir, 'old.deb'));
      await Promise.all(ALL_HOSTS.map((address) => run(address, 'dpkg --install /opt/program/old.deb')));
    }
    cpSync(findPeer('docker-compose')!, join(hosts.sharedDir, 'docker-compose'), { dereference: true });
    await run(MEMBER, `roster init member --address ${MEMBER}; systemctl enable --now roster`);
    const initRenderer = findCommand('docs/routes.md', 'roster init renderer');
    await Promise.all([
      onBalancers((proxy, address) => {
        const command = proxy === 'nginx' ? initRenderer : initRenderer.replace('nginx', `${proxy} --force`);
        return run(address, `systemctl start ${proxy}; ${command}`);
      }),
      ...[HOST, OTHER_HOST].map(async (address) => {
        await run(address, buildDockerSetup(findPeer('busybox')!));
        await run(address, findCommand('docs/routes.md', 'roster init agent'));
        await startContainer(address, '--name first');
      }),
    ]);
    await ctl('service wait shop --healthy 2 --rendered');
    const request = (address: string) => run(address, `curl --silent -H 'Host: ${SITE}' 127.0.0.1/cgi-bin/wait?0`);
    await onBalancers((_, address) => expect.poll(() => request(address), POLL_OPTIONS).toBe('first\n'));
    await startContainer(OTHER_HOST, '--label roster.name=staging -e NAME=staging');
    await ctl('service wait staging');
  });

  it('upgrades and restarts the agents and the renderers, one host at a time', async () => {
    const answers = await underLoad('upgrades and restarts', async () => {
      for (const address of startsFromRelease
        ? [MEMBER, HOST, ...Object.values(BALANCERS), OTHER_HOST]
        : [HOST, BALANCERS.nginx])
        await run(address, 'dpkg --install /opt/program/roster.deb');
      await onBalancers((_, address) => run(address, 'systemctl restart roster-confd'));
      const restart =
        'systemctl restart roster-registrator; systemctl stop "roster*"; systemctl start roster-registrator';
      await Promise.all([HOST, OTHER_HOST].map((address) => run(address, restart)));
      await ctl('service wait shop --healthy 2 --rendered');
    });
    expect(answers).toEqual(['first']);
  });

  it('drains a host, starts a container on it, and resumes it', async () => {
    await underLoad('node drain', async () => {
      await ctl('node drain host7 --wait');
      await run(HOST, 'docker stop first');
      await startContainer(HOST, '--name second -e NAME=second');
      await expect.poll(() => ctl('service get shop'), POLL_OPTIONS).toMatch(/second.*draining/);
      await expect(ctl('node drain host8')).rejects.toThrow('--force');
      expect(listAnswers()).not.toContain('second');
      await ctl('node resume host7');
      await waitForAnswer('second');
    });
  });

  it('deploys twice while a second service claims the route', async () => {
    const deploy = (version: string) => {
      const shop = {
        image: 'shop',
        ports: [`${HOST}::8080`],
        labels: { 'roster.route': SITE },
        network_mode: 'bridge',
      };
      const project = { name: 'site', services: { web: { ...shop, environment: { NAME: version } } } };
      return run(HOST, `echo '${JSON.stringify(project)}' > compose.yaml; rosterctl deploy web`);
    };
    const answers = await underLoad('deploys', async () => {
      await deploy('v1');
      // From here on, the other service has the oldest instance.
      await ctl('service drain shop first second --wait');
      await Promise.all([run(HOST, 'docker stop second'), run(OTHER_HOST, 'docker stop first')]);
      await deploy('v2');
      await waitForAnswer('v2');
    });
    expect(answers).toEqual(['first', 'second', 'v1', 'v2']);
  });

  it('reports the cost of stopping containers that were not drained', async () => {
    for (const [name, onTerm] of Object.entries({ ignores: '', exits: 'exit' })) {
      await startContainer(OTHER_HOST, `--name ${name} -e NAME=${name} -e ON_TERM=${onTerm}`);
      const stop = async () => {
        await waitForAnswer(name);
        await run(OTHER_HOST, `docker stop ${name}`);
      };
      expect(await underLoad(`docker stop of a container that ${name}`, stop, { mayFail: true })).not.toContain(
        'staging',
      );
    }
  });

  it('shuts a host down', async () => {
    await startContainer(OTHER_HOST, '--name last -e NAME=last');
    await run(OTHER_HOST, PLAIN_SERVICE_SETUP);
    await ctl('service wait shop --healthy 3 --rendered');
    const answers = await underLoad('shutdown', async () => {
      await Promise.all(['last', 'plain'].map((answer) => waitForAnswer(answer)));
      await hosts.powerOff(OTHER_HOST);
    });
    expect(answers).toEqual(['last', 'plain', 'v2']);
    expect(await ctl('get --prefix --keys-only /catalog/')).not.toContain('host8');
  });
});
