import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { issueCertificate } from '../../server/transport/tls/issue.ts';
import { findDownload } from '../support/offline.ts';
import { requirePeers } from '../support/peers.ts';
import { byTier, TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { installOffline, packArchive } from './archive.ts';
import { BootedSystemd } from './booted.ts';
import { copyInstallation } from './checkout.ts';
import { SYSTEMD_DIRECTORY, UNITS } from './units.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const PROXIES_TIMEOUT = { timeout: byTier({ ci: 300_000, soak: 3_600_000 }) };
const CTL = `${process.execPath} /opt/program/project/node_modules/rosterd/dist/ctl/main.js`;
const KEY_FLAG = '--secret-key-file /etc/roster/lb.key';
const SETUP_SCRIPT = `ln -s /opt/program/roster /usr/local/bin/roster
cp /opt/program/units/*.service /etc/systemd/system/
cp /opt/program/units/default/* /etc/default/
mkdir -p /etc/sysusers.d /etc/roster/services.d /etc/confd/conf.d /etc/confd/templates /etc/nginx
cp /opt/program/units/sysusers.d/* /etc/sysusers.d/
systemd-sysusers
echo 'REGISTRATOR_FLAGS=--no-docker --files /etc/roster/services.d' >> /etc/default/roster-registrator
cat > /etc/roster/services.d/web.toml <<'END'
[[service]]
name = "web"
ip = "10.0.0.7"
port = 80
END
echo '{{range gets "/services/web/*"}}{{.Value}}{{end}}' > /etc/confd/templates/web.tmpl
cat > /etc/confd/conf.d/web.toml <<'END'
[template]
src = "web.tmpl"
dest = "/etc/nginx/web.conf"
keys = ["/services/web"]
reload_cmd = "systemctl reload proxy"
END
cat > /etc/confd/templates/nginx.tmpl <<'END'
error_log /var/log/nginx/checked.log;
events {}
http { server { listen 80; location / { return 200 "{{range gets "/services/web/*"}}{{.Value}}{{end}}"; } } }
END
cat > /etc/confd/conf.d/nginx.toml <<'END'
[template]
src = "nginx.tmpl"
dest = "/etc/nginx/checked.conf"
keys = ["/services/web"]
check_cmd = "nginx -t -q -c {{src}}"
reload_pid_file = "/run/nginx.pid"
confirm_reload = "nginx"
END
cat > /etc/confd/templates/haproxy.tmpl <<'END'
global
  stats socket /run/haproxy.sock mode 600 level admin
  user haproxy
  group haproxy
  chroot /var/lib/haproxy
defaults
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend web
  bind :81
  http-request return status 200 content-type text/plain string "{{range gets "/services/web/*"}}{{.Value}}{{end}}"
END
cat > /etc/confd/conf.d/haproxy.toml <<'END'
[template]
src = "haproxy.tmpl"
dest = "/etc/haproxy/child.cfg"
keys = ["/services/web"]
exec_cmd = ["haproxy", "-W", "-f", "/etc/haproxy/child.cfg"]
haproxy_socket = "/run/haproxy.sock"
confirm_reload = "haproxy"
END
cat > /etc/systemd/system/proxy.service <<'END'
[Service]
ExecStart=sleep infinity
ExecReload=cp /etc/nginx/web.conf /run/loaded
END
systemctl daemon-reload
systemctl start proxy
echo 'error_log /var/log/nginx/checked.log; events {}' > /etc/nginx/checked.conf
systemd-run --unit checked --service-type forking nginx -c /etc/nginx/checked.conf`;

/** Routes to the store itself, which is the only HTTP server at hand. */
const ROUTES_SCRIPT = `systemctl stop checked
rm /etc/confd/conf.d/*
cat > /etc/roster/services.d/web.toml <<'END'
[[service]]
name = "store"
ip = "127.0.0.1"
port = 2379
routes = ["store.localhost/v:strip"]
END
systemctl start roster`;

const NEW_ROUTES_SCRIPT = `for name in good broken; do
  curl --silent --fail -X PUT http://127.0.0.1:2379/kv//catalog/$name/1 \\
    -d '{"ip": "127.0.0.1", "port": 2379, "routes": ["'$name'.localhost/v:strip"]}'
done`;

/** The check of an include file writes next to nginx.conf, which the sandbox must allow. */
const INCLUDES_SCRIPT = `mkdir /etc/confd/templates/routes.d
cd /etc/confd/templates/routes.d
echo 'map $host $from_global { default global; }' > global.conf
echo 'add_header X-All $from_global;' > all-hosts.conf
echo 'add_header X-Host good;' > good.localhost.conf
echo 'auth_basci secret;' > broken.localhost.conf`;

async function expectIncludesToApply(systemd: BootedSystemd): Promise<void> {
  const request = (name: string) => systemd.run(`curl --silent --include http://${name}.localhost/v/version || true`);
  await systemd.run(INCLUDES_SCRIPT);
  const listFailing = () => systemd.run(`${CTL} failing 2>&1 || true`);
  await expect.poll(listFailing, POLL_OPTIONS).toContain('broken.localhost.conf');
  // A route that is served before its file is read would stay served.
  await systemd.run(NEW_ROUTES_SCRIPT);
  await expect.poll(() => request('good'), POLL_OPTIONS).toMatch(/^HTTP\S+ 200.*X-All: global.*X-Host: good/s);
  await expect.poll(() => request('broken'), POLL_OPTIONS).toMatch(/^HTTP\S+ 503/);
  await expect.poll(() => request('store'), POLL_OPTIONS).toMatch(/^HTTP\S+ 200(?!.*X-Host).*X-All: global/s);
  const journal = () => systemd.run('journalctl --unit roster-confd --output cat');
  await expect.poll(journal, POLL_OPTIONS).toMatch(/unknown directive \S+auth_basci\S+ in broken\.localhost\.conf:1/);
  await systemd.run(`rm -r /etc/confd/templates/routes.d/*
    for name in good broken; do curl --silent --fail -X DELETE http://127.0.0.1:2379/kv//catalog/$name/1; done`);
}

async function importCertificate(systemd: BootedSystemd): Promise<void> {
  const ca = await issueCertificate({ subject: { CN: 'CA' }, usage: 'ca', validityDays: 90 });
  const hosts = ['store.localhost'];
  const { cert, key } = await issueCertificate(
    { subject: { CN: 'store' }, usage: ['serverAuth'], hosts, validityDays: 90 },
    ca,
  );
  await systemd.run(`echo '${ca.cert}' > /run/ca.pem; echo '${cert}${key}' > /run/store.pem
    ${CTL} config encrypt ${KEY_FLAG} --new-key k1
    ${CTL} certificate import /run/store.pem ${KEY_FLAG}`);
}

const canRun = BootedSystemd.findSkipReason() === undefined && (TIER !== 'soak' || findDownload('npm') !== undefined);

describe.skipIf(!canRun)('systemd units', () => {
  let directory = '';
  let systemd: BootedSystemd;
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-booted-'));
    const project = join(directory, 'project');
    mkdirSync(project);
    if (TIER === 'soak') await installOffline(project, await packArchive(directory));
    else await copyInstallation(project);
    cpSync(SYSTEMD_DIRECTORY, join(directory, 'units'), { recursive: true });
    const main = '/opt/program/project/node_modules/rosterd/dist/server/main.js';
    writeFileSync(join(directory, 'roster'), `#!/bin/sh\nexec ${process.execPath} ${main} "$@"\n`);
    for (const path of [directory, join(directory, 'roster')]) chmodSync(path, 0o755);
    systemd = await BootedSystemd.boot(directory);
  });
  afterAll(async () => {
    await systemd?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  it('become ready and let the renderer check, run and reload other services', async (context) => {
    requirePeers(context, 'nginx', 'haproxy');
    const state = () => systemd.run('systemctl is-system-running || true').catch(() => '');
    await expect.poll(state, POLL_OPTIONS).toMatch(/running|degraded/);
    await systemd.run(SETUP_SCRIPT);
    // Blocks until every unit has reported readiness.
    await systemd.run(`systemctl start ${UNITS.join(' ')}`);
    await expect.poll(() => systemd.run('cat /run/loaded'), POLL_OPTIONS).toBe('10.0.0.7:80\n');
    // Verify that nginx could bind port 80 and that HAProxy switched user and entered its chroot.
    await expect
      .poll(() => systemd.run('grep -c 10.0.0.7:80 /etc/nginx/checked.conf || true'), POLL_OPTIONS)
      .toBe('1\n');
    await expect.poll(() => systemd.run('ps -C haproxy -o user= | sort -u'), POLL_OPTIONS).toBe('haproxy\nroot\n');
    const records = 'ls /etc/nginx/.checked.conf.roster-confirmed /etc/haproxy/.child.cfg.roster-confirmed | wc -l';
    await expect.poll(() => systemd.run(records).catch(() => ''), POLL_OPTIONS).toBe('2\n');
    // HAProxy already listens on port 81. The sandbox hides nginx's file descriptors, so the renderer locates the log
    // through the error_log directive.
    await systemd.run("sed -i 's/listen 80;/& listen 81;/' /etc/confd/templates/nginx.tmpl");
    const journal = () => systemd.run('journalctl --unit roster-confd --output cat');
    await expect
      .poll(journal, POLL_OPTIONS)
      .toMatch(/nginx rejected the reload: \[emerg\] bind\(\) to 0.0.0.0:81 failed/);
    await systemd.run("sed -i 's/ listen 81;//' /etc/confd/templates/nginx.tmpl");
    await systemd.run('systemctl reload roster-confd');
    await systemd.run(`systemctl stop ${UNITS.join(' ')}`);
    expect(await systemd.run('systemctl list-units --failed --plain --no-legend "roster*"')).toBe('');
  });

  it('keep services registered across a restart and a stop of the agent', async () => {
    const body = JSON.stringify({ key: btoa('/services/'), range_end: btoa('/services0') });
    const script = `fetch("http://127.0.0.1:2379/v3/kv/range", { method: "POST", body: process.argv[1] })
      .then((response) => response.text()).then(console.log)`;
    const read = () => systemd.run(`${process.execPath} -e '${script}' '${body}'`);
    const readCreateRevision = async () => /"create_revision":\s*"?(\d+)/.exec(await read())?.[1];
    await systemd.run('systemctl start roster roster-registrator');
    const before = await readCreateRevision();
    expect(before).toBeDefined();
    // Package upgrades use try-restart.
    await systemd.run('systemctl restart roster-registrator && systemctl try-restart roster-registrator');
    expect(await readCreateRevision()).toBe(before);
    await systemd.run('systemctl stop roster-registrator; systemctl start roster-registrator');
    expect(await readCreateRevision()).toBe(before);
    await systemd.run('systemctl stop roster-registrator roster');
  });

  it(
    'serve a route and a stored certificate through each packaged proxy after roster init',
    PROXIES_TIMEOUT,
    async (context) => {
      requirePeers(context, 'nginx', 'haproxy', 'caddy', 'curl');
      await systemd.run(ROUTES_SCRIPT);
      await systemd.run('roster init agent --endpoints 127.0.0.1 --no-docker --now');
      await importCertificate(systemd);
      for (const proxy of ['nginx', 'haproxy', 'caddy']) {
        const init = `roster init renderer --proxy ${proxy} --allow-loopback ${KEY_FLAG} --now`;
        await systemd.run(`systemctl start ${proxy}`);
        if (proxy !== 'nginx') await expect(systemd.run(init)).rejects.toThrow(`/etc/${proxy}/`);
        expect(await systemd.run(proxy === 'nginx' ? init : `${init} --force`)).toContain('started roster-confd');
        for (const scheme of ['http', 'https']) {
          const request = `curl --silent --cacert /run/ca.pem ${scheme}://store.localhost/v/version || true`;
          await expect.poll(() => systemd.run(request), POLL_OPTIONS).toContain('etcdserver');
        }
        await expect.poll(() => systemd.run(`${CTL} route list`), POLL_OPTIONS).toMatch(/1\/1 +active/);
        expect(await systemd.run('find /etc/confd/templates -name "routes*" -type f')).toBe('');
        if (proxy === 'nginx') await expectIncludesToApply(systemd);
        await systemd.run(`systemctl stop roster-confd ${proxy}`);
      }
      await systemd.run(`systemctl stop ${UNITS.join(' ')}; rm /etc/confd/conf.d/routes.toml`);
    },
  );

  it('become ready without koffi', async () => {
    rmSync(join(directory, 'project/node_modules/koffi'), { recursive: true });
    await systemd.run(`systemctl start ${UNITS.join(' ')}`);
    expect(await systemd.run(`systemctl is-active ${UNITS.join(' ')}`)).toBe('active\n'.repeat(UNITS.length));
    await systemd.run('systemctl reload roster-confd');
    await expect.poll(() => systemd.run('systemctl is-active roster-confd || true'), POLL_OPTIONS).toBe('active\n');
    await systemd.run(`systemctl stop ${UNITS.join(' ')}`);
  });
});
