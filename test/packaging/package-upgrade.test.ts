/** Upgrades the package under load on three systemd hosts, each running a member, an agent, a renderer and nginx. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { ROSTER_VERSION } from '../../server/config/version.ts';
import { hasCommit } from '../e2e/cluster/releases.ts';
import { findExecutable } from '../support/executable.ts';
import { requirePeers } from '../support/peers.ts';
import { LAST_RELEASED } from '../support/released-versions.ts';
import { TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { BootedSystemd } from './booted.ts';
import { buildPackages } from './old-package.ts';
import { UNITS } from './units.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 500 };
const LONG_TIMEOUT = { timeout: 1_200_000 };
const HOSTS = [1, 2, 3];
const CTL = 'rosterctl --user root:pw --command-timeout 30s';
const CURL = 'curl --silent --fail --max-time 30';

const toHostAddress = (host: number) => `10.54.0.${host}`;
const endpoints = HOSTS.map((host) => `${toHostAddress(host)}:2379`);

const buildSetupScript = (host: number) => `cat >> /etc/default/roster <<END
ETCD_NAME=m${host}
ETCD_ROOT_PASSWORD=pw
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS=http://${toHostAddress(host)}:2379
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://${toHostAddress(host)}:2380
ETCD_INITIAL_CLUSTER=${HOSTS.map((peer) => `m${peer}=http://${toHostAddress(peer)}:2380`)}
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
ip = "${toHostAddress(host)}"
port = 8000
END
cat > /etc/confd/templates/nginx.tmpl <<END
pid /run/nginx.pid;
events {}
http {
  upstream web { server 127.0.0.1:1 down; {{range getvs "/services/web/*"}}server {{.}};{{end}} }
  server { listen 8000; return 200 ${host}; }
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

async function startHost(packages: string): Promise<BootedSystemd> {
  const systemd = await BootedSystemd.boot(packages);
  onTestFinished(() => systemd.stop());
  const readState = () => systemd.run('systemctl is-system-running || true').catch(() => '');
  await expect.poll(readState, POLL_OPTIONS).toMatch(/running|degraded/);
  // Container images have a policy that forbids restarts.
  await systemd.run('rm -f /usr/sbin/policy-rc.d && dpkg --install /opt/program/old.deb');
  return systemd;
}

/** The bridge lives on the first host, so the network exists only in the hosts' namespaces. */
async function connectHosts(hosts: readonly BootedSystemd[]): Promise<void> {
  const ip = (line: string) => promisify(execFile)('nsenter', `-t ${hosts[0]!.pid} -n ip ${line}`.split(' '));
  await ip('link add eth0 type bridge');
  for (const [i, systemd] of hosts.entries()) {
    if (i > 0) await ip(`link add port${i} up master eth0 type veth peer name eth0 netns ${systemd.pid}`);
    await systemd.run(`ip address add ${toHostAddress(HOSTS[i]!)}/24 dev eth0 && ip link set eth0 up`);
  }
}

/** Runs `command` in a loop until the host stops. $n is a counter, and $host cycles through the addresses. */
async function startLoad(systemd: BootedSystemd, name: string, command: string) {
  await systemd.run(`cd /run; touch ${name}.ok ${name}.failed
    exec > /dev/null 2>&1
    for n in $(seq 200000); do
      host=10.54.0.$((n % ${HOSTS.length} + 1))
      if ${command}; then echo $n >> ${name}.ok; else echo $n >> ${name}.failed; fi
    done &`);
  const list = async (outcome: 'ok' | 'failed') =>
    (await systemd.run(`cat /run/${name}.${outcome}`)).match(/\d+/g) ?? [];
  const count = async () => (await list('ok')).length;
  const advance = async () => {
    const before = await count();
    await expect.poll(count, POLL_OPTIONS).toBeGreaterThan(before + 30);
  };
  return { list, advance };
}

const canRun =
  TIER === 'soak' &&
  BootedSystemd.findSkipReason() === undefined &&
  hasCommit(LAST_RELEASED.commit) &&
  findExecutable() !== undefined;

it.skipIf(!canRun)('upgrades without losing data or requests', LONG_TIMEOUT, async (context) => {
  requirePeers(context, 'nginx', 'ip', 'curl');
  const packages = await buildPackages();
  const hosts = await Promise.all(HOSTS.map(() => startHost(packages)));
  const first = hosts[0]!;
  await connectHosts(hosts);
  await Promise.all(hosts.map((systemd, i) => systemd.run(buildSetupScript(HOSTS[i]!))));
  const expectBackends = async (backends: readonly number[]) => {
    for (const systemd of hosts) {
      const sample = async () => new Set(await systemd.run(`${CURL} 'http://127.0.0.1/[1-9]'`));
      await expect.poll(sample, POLL_OPTIONS).toEqual(new Set(backends.map(String)));
    }
  };
  await expectBackends(HOSTS);

  // A key that was deleted and recreated would have a new create revision.
  const listRegistrations = async () =>
    (await first.run(`${CTL} get --prefix /services/ -w json`)).match(/"create_revision":\d+/g);
  const registered = await listRegistrations();
  expect(registered).toHaveLength(HOSTS.length);
  const writes = await startLoad(first, 'writes', `${CURL} -u root:pw -X PUT -d x http://$host:2379/kv//load/$n`);
  const requests = await startLoad(first, 'requests', `${CURL} http://$host/`);
  await writes.advance();
  for (const systemd of hosts) {
    // Without a terminal, a conffile prompt would fail the upgrade.
    await systemd.run('dpkg --install /opt/program/new.deb < /dev/null');
    for (const unit of UNITS) {
      const script = `systemctl is-active ${unit}; readlink /proc/$(systemctl show -p MainPID --value ${unit})/exe`;
      await expect.poll(() => systemd.run(script), POLL_OPTIONS).toBe('active\n/usr/bin/roster\n');
    }
    await systemd.run(`${CTL} doctor`);
    expect(await systemd.run('find /etc/default -name "roster*" -perm /o=r')).toBe('');
    await Promise.all([writes.advance(), requests.advance()]);
  }
  const readVersion = async () => JSON.parse(await first.run(`${CURL} http://127.0.0.1:2379/version`));
  await expect.poll(readVersion, POLL_OPTIONS).toMatchObject({ clusterRelease: ROSTER_VERSION });
  expect(await listRegistrations()).toEqual(registered);

  const acknowledged = await writes.list('ok');
  const stored = new Set((await first.run(`${CTL} get --prefix /load/ --keys-only`)).match(/\d+/g));
  expect(acknowledged.filter((n) => !stored.has(n))).toEqual([]);
  expect(await requests.list('failed')).toEqual([]);
  process.stderr.write(`${acknowledged.length} writes, ${(await requests.list('ok')).length} proxied requests\n`);

  await first.run('rm /etc/roster/services.d/web.toml');
  await expectBackends(HOSTS.slice(1));
});
