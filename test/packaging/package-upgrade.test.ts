/** Three hosts under systemd, each with a member, an agent, a renderer and nginx, upgrade the package under load. */
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../client/index.ts';
import { sleep } from '../../lib/host/wait.ts';
import { ROSTER_VERSION } from '../../server/config/version.ts';
import { buildRelease, hasRelease } from '../e2e/cluster/releases.ts';
import { findExecutable, release } from '../support/executable.ts';
import { requirePeers } from '../support/peers.ts';
import { TIER } from '../support/tier.ts';
import { BootedSystemd } from './booted.ts';
import { debianPackage } from './debian-package.ts';
import { UNITS } from './units.ts';

const PREVIOUS = { commit: '799d9692', version: '0.2.0' };
const SOON = { timeout: 120_000 };
const LONG = { timeout: 1_200_000 };
const HOSTS = [1, 2, 3];
const BACKEND = '10.54.0.100';
const BRIDGE = 'upgrade';

const addressOf = (host: number) => `10.54.0.${host}`;
const endpoints = HOSTS.map((host) => `${addressOf(host)}:2379`);
const ip = (line: string) => void execFileSync('ip', line.split(' '));

const configure = (host: number) => `cat >> /etc/default/roster <<END
ETCD_NAME=m${host}
ETCD_ROOT_PASSWORD=pw
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS=http://${addressOf(host)}:2379
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://${addressOf(host)}:2380
ETCD_INITIAL_CLUSTER=${HOSTS.map((each) => `m${each}=http://${addressOf(each)}:2380`)}
END
cat >> /etc/default/roster-registrator <<END
ETCDCTL_ENDPOINTS=${endpoints}
ETCDCTL_USER=root:pw
REGISTRATOR_FLAGS=--no-docker --files /etc/roster/services.d --hostname h${host} --on-stop keep
END
cat >> /etc/default/roster-confd <<END
CONFD_NODE=${endpoints}
CONFD_USERNAME=root
CONFD_PASSWORD=pw
END
cat > /etc/roster/services.d/web.toml <<END
[[service]]
name = "web"
ip = "${BACKEND}"
port = ${8000 + host}
END
cat > /etc/confd/templates/nginx.tmpl <<END
pid /run/nginx.pid;
events {}
http {
  upstream web { server 127.0.0.1:1 down; {{range getvs "/services/web/*"}}server {{.}};{{end}} }
  server { listen 80; keepalive_timeout 0; location / { proxy_pass http://web; proxy_next_upstream off; } }
}
END
cat > /etc/confd/conf.d/nginx.toml <<END
[template]
src = "nginx.tmpl"
dest = "/etc/nginx/nginx.conf"
keys = ["/services/web"]
reload_cmd = "systemctl reload-or-restart nginx"
END
systemctl enable --now ${UNITS.join(' ')}`;

/** Returns a directory with old.deb and new.deb. */
async function buildPackages(): Promise<string> {
  const { folder, remove } = buildRelease(PREVIOUS.commit);
  onTestFinished(remove);
  const output = join(folder, 'release');
  mkdirSync(output);
  // Tests have no network to download Node.js.
  symlinkSync(join(dirname(release), 'parts'), join(output, 'parts'));
  const env = { ...process.env, DPKG_DEB_COMPRESSOR_TYPE: 'none' };
  for (const script of ['console/build.mjs', 'packaging/build.mjs', 'packaging/package.mjs']) {
    await promisify(execFile)(process.execPath, [script], { cwd: folder, env, ...LONG });
  }
  cpSync(debianPackage(output, PREVIOUS.version), join(output, 'old.deb'));
  cpSync(debianPackage(), join(output, 'new.deb'));
  return output;
}

async function startHost(host: number, packages: string): Promise<BootedSystemd> {
  const backend = createServer((_request, response) => response.end(`${host}`));
  await once(backend.listen(8000 + host, BACKEND), 'listening');
  onTestFinished(() => void backend.close());
  const systemd = await BootedSystemd.boot(packages);
  onTestFinished(() => systemd.stop());
  const readState = () => systemd.run('systemctl is-system-running || true').catch(() => '');
  await expect.poll(readState, SOON).toMatch(/running|degraded/);
  ip(`link add ${BRIDGE}${host} up master ${BRIDGE} type veth peer name eth0 netns ${systemd.pid}`);
  await systemd.run(`ip address add ${addressOf(host)}/24 dev eth0 && ip link set eth0 up`);
  // Container images have a policy that forbids restarts.
  await systemd.run('rm -f /usr/sbin/policy-rc.d && dpkg --install /opt/program/old.deb');
  return systemd;
}

function startLoad(operation: (n: number) => Promise<unknown>) {
  const succeeded: number[] = [];
  const errors: unknown[] = [];
  let isRunning = true;
  const running = (async () => {
    for (let n = 0; isRunning; n++, await sleep(5)) {
      await operation(n).then(
        () => succeeded.push(n),
        (error) => errors.push(error),
      );
    }
  })();
  const stop = () => {
    isRunning = false;
    return running;
  };
  onTestFinished(stop);
  const advance = () => expect.poll(() => succeeded.length, SOON).toBeGreaterThan(succeeded.length + 200);
  return { succeeded, errors, advance, stop };
}

async function request(host: number): Promise<string> {
  const response = await fetch(`http://${addressOf(host)}/`);
  if (!response.ok) throw new Error(`the proxy on host ${host} returned ${response.status}`);
  return response.text();
}

const isPossible =
  TIER === 'soak' &&
  process.env.ROSTER_TEST_NETWORK !== 'host' &&
  BootedSystemd.obstacle() === undefined &&
  hasRelease(PREVIOUS.commit) &&
  findExecutable() !== undefined;

it.skipIf(!isPossible)('a package upgrade loses no write, registration or request', LONG, async (context) => {
  requirePeers(context, 'nginx', 'ip');
  const packages = await buildPackages();
  ip(`link add ${BRIDGE} up type bridge`);
  onTestFinished(() => ip(`link delete ${BRIDGE}`));
  ip(`address add ${BACKEND}/24 dev ${BRIDGE}`);
  const hosts = await Promise.all(HOSTS.map((host) => startHost(host, packages)));
  await Promise.all(hosts.map((systemd, i) => systemd.run(configure(HOSTS[i]!))));
  const expectBackends = async (backends: readonly number[]) => {
    for (const host of HOSTS) {
      const sample = async () => new Set(await Promise.all([...HOSTS, ...HOSTS].map(() => request(host).then(Number))));
      await expect.poll(sample, SOON).toEqual(new Set(backends));
    }
  };
  await expectBackends(HOSTS);

  const client = connect({ endpoints, user: 'root', password: 'pw', timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  const list = async (name: string) => (await client.etcd.range({ key: `/${name}/`, range_end: `/${name}0` })).kvs;
  const registered = await list('services');
  const writes = startLoad((n) => client.etcd.put(`/load/${n}`, 'x'));
  const requests = startLoad((n) => request(HOSTS[n % HOSTS.length]!));
  await writes.advance();
  for (const systemd of hosts) {
    // Without a terminal, a conffile prompt would fail the upgrade.
    await systemd.run('dpkg --install /opt/program/new.deb < /dev/null');
    for (const unit of UNITS) {
      const script = `systemctl is-active ${unit}; readlink /proc/$(systemctl show -p MainPID --value ${unit})/exe`;
      await expect.poll(() => systemd.run(script), SOON).toBe('active\n/usr/bin/roster\n');
    }
    await systemd.run('rosterctl --user root:pw --command-timeout 30s doctor');
    expect(await systemd.run('find /etc/default -name "roster*" -perm /o=r')).toBe('');
    await Promise.all([writes.advance(), requests.advance()]);
  }
  const readVersion = async () => (await fetch(`http://${endpoints[0]}/version`)).json();
  await expect.poll(readVersion, SOON).toMatchObject({ clusterRelease: ROSTER_VERSION });
  // A key that was ever deleted has a new creation revision.
  expect(await list('services')).toMatchObject(
    registered.map(({ key, create_revision }) => ({ key, create_revision })),
  );
  await hosts[0]!.run('rm /etc/roster/services.d/web.toml');
  await expectBackends(HOSTS.slice(1));

  await Promise.all([writes.stop(), requests.stop()]);
  const stored = new Set((await list('load')).map(({ key }) => key));
  expect(writes.succeeded.filter((n) => !stored.has(`/load/${n}`))).toEqual([]);
  expect(requests.errors).toEqual([]);
  process.stderr.write(
    `${writes.succeeded.length} writes acknowledged, ${writes.errors.length} failed; ${requests.succeeded.length} requests\n`,
  );
});
