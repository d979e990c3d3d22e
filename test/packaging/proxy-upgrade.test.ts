/** Runs what `roster init renderer --proxy` writes with the distribution's proxies, across an upgrade and a downgrade. */

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { PROXY_NAMES } from '../../confd/proxies/proxies.ts';
import { PUBLISHED_PREFIX, parsePublishedTemplate } from '../../model/renderer-report.ts';
import { buildVersion, hasCommit, type VersionBuild } from '../e2e/cluster/releases.ts';
import { requirePeers } from '../support/peers.ts';
import { RELEASED_COMMITS } from '../support/released-versions.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { BootedSystemd } from './booted.ts';
import { copyInstallation } from './checkout.ts';

/** The last version in which `roster init` wrote a template. */
const COMMIT = RELEASED_COMMITS['0.4.0'];
const OLD = `${process.execPath} /opt/program/dist/server/main.js`;
const NEW = `${process.execPath} /opt/program/new/node_modules/rosterd/dist/server/main.js`;
const CURL = 'curl --silent --max-time 10';
const STORE = 'http://127.0.0.1:2379';
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 100 };

/** The comment is in Latin-1. */
const RHEL_MAIN_FILE = String.raw`# caf\351\npid /run/nginx.pid; events {}
http { include /etc/nginx/conf.d/*.conf; server { listen 8090; server_name _; return 200 own; } }`;

describe.skipIf(BootedSystemd.findSkipReason() !== undefined || !hasCommit(COMMIT))('a proxy from Roster 0.4.0', () => {
  let build: VersionBuild;
  let host: BootedSystemd;
  beforeAll(async () => {
    build = buildVersion(COMMIT);
    await copyInstallation(join(build.folder, 'new'));
    host = await BootedSystemd.boot(build.folder);
    const readState = () => host.run('systemctl is-system-running || true').catch(() => '');
    await vi.waitUntil(async () => /running|degraded/.test(await readState()), POLL_OPTIONS);
    await host.run(`systemd-run --unit store ${NEW} serve --data-dir /run/store`);
    await vi.waitFor(() => host.run(`${CURL} --fail ${STORE}/health`), POLL_OPTIONS);
  });
  afterAll(async () => {
    await host?.stop();
    build?.remove();
  });

  /** Routes to the store itself, which is the only HTTP server at hand. */
  function addRoute(name: string): Promise<string> {
    const record = JSON.stringify({ ip: '127.0.0.1', port: 2379, routes: [`${name}.localhost/v:strip`] });
    return host.run(`${CURL} --fail -X PUT -d '${record}' ${STORE}/kv//catalog/${name}/1`);
  }

  async function readReport(node: string) {
    const [key, range_end] = ['/', '0'].map((end) => btoa(PUBLISHED_PREFIX + node + end));
    const { kvs } = JSON.parse(
      await host.run(`${CURL} -d '${JSON.stringify({ key, range_end })}' ${STORE}/v3/kv/range`),
    );
    return kvs && parsePublishedTemplate(atob(kvs[0].value));
  }

  it.concurrent.for(PROXY_NAMES)('moves to the built-in template and back: %s', async (proxy, context) => {
    requirePeers(context, proxy, 'curl');
    const { expect } = context;
    const port = 8080 + PROXY_NAMES.indexOf(proxy);
    const [directory, unit] = [`/run/routes/${proxy}`, `renderer-${proxy}`];
    const template = `${directory}/templates/routes.tmpl`;
    const init = (program: string, flags = '') =>
      host.run(`${program} init renderer --proxy ${proxy} --confdir ${directory} --output ${directory}.env ${flags}`);
    const start = (program: string) =>
      host.run(`systemctl stop ${unit} || true
        systemd-run --collect --unit ${unit} -p EnvironmentFile=${directory}.env -E HOME=${directory} \
          ${program} confd --watch --node-name ${proxy} --state-dir ${directory}/state`);
    const readLog = () => host.run(`journalctl --unit ${unit} --output cat`);
    context.onTestFailed(async () => void process.stderr.write(await readLog()));
    const expectNewRoute = async (step: string, configuration: RegExp) => {
      const name = `${proxy}-${step}`;
      await addRoute(name);
      const request = () => host.run(`${CURL} http://${name}.localhost:${port}/v/version || true`);
      await expect.poll(request, POLL_OPTIONS).toContain('etcdserver');
      const confirmed = { state: 'ok', reloadConfirmed: true, routing: { unserved: [] } };
      await expect.poll(() => readReport(proxy), POLL_OPTIONS).toMatchObject(confirmed);
      const read = async () => host.run(`head -n 1 ${(await readReport(proxy)).dest}`);
      await expect.poll(read, POLL_OPTIONS).toMatch(configuration);
    };
    const readOutdated = async () => (await readReport(proxy))?.routing?.outdatedTemplate;

    // Caddy's default file uses port 80, like nginx's default site.
    await host.run(`mkdir -p /run/routes; [ ${proxy} != nginx ] || rm -f /etc/nginx/sites-enabled/default
      systemctl start ${proxy}`);
    await init(OLD, `--proxy-http-port ${port} --proxy-https-port ${port + 400} --allow-loopback --force`);
    await start(NEW);
    await expectNewRoute('upgraded', /from routes\.tmpl/);
    await expect.poll(readOutdated, POLL_OPTIONS).toEqual({ path: template, version: '0.4.0' });
    await expect.poll(readLog, POLL_OPTIONS).toContain('outdated copy');

    expect(await init(NEW)).toContain(`removed ${template}`);
    await expectNewRoute('built-in', /routes\.d/);
    await expect.poll(readOutdated, POLL_OPTIONS).toBeUndefined();

    // The running renderer picks up a template whenever it appears.
    await init(NEW, '--write-template');
    await host.run(`sed -i 's/^# Generated by Roster/& and edited/' ${template}`);
    await expectNewRoute('copied', /and edited/);

    await start(OLD);
    await expectNewRoute('downgraded', /and edited/);

    await host.run(`systemctl stop ${unit}; mkdir ${directory}/templates/routes.d`);
    const render = `${OLD} confd --onetime --stdout --confdir ${directory} --allow-loopback`;
    await expect(host.run(render)).rejects.toThrow('routes.d requires Roster 0.5.0');
  });

  it("moves nginx's routes behind the default site of RHEL's layout with --force", async (context) => {
    requirePeers(context, 'nginx', 'curl');
    const flags = 'renderer --proxy nginx --proxy-http-port 8090 --confdir /run/rhel --output /run/rhel.env';
    const render = 'confd --onetime --sync-only --confdir /run/rhel --allow-loopback';
    await addRoute('rhel');
    await host.run(`printf '${RHEL_MAIN_FILE}' | tee /run/original.conf > /etc/nginx/nginx.conf
      ${OLD} init ${flags}; ${OLD} ${render}`);
    expect(await host.run(`${NEW} init ${flags} --force`)).toContain('added an include');
    expect(await host.run(`${NEW} init ${flags} --force`)).not.toContain('added an include');
    await host.run(`cmp /run/original.conf /run/rhel/nginx.conf.orig; cmp -n 100 /run/original.conf /etc/nginx/nginx.conf
      ${NEW} ${render}; systemctl restart nginx`);
    expect(await host.run('find /etc/nginx/conf.d /etc/nginx/roster.d -name "[a-z]*.conf"')).toBe(
      '/etc/nginx/roster.d/routes.conf\n',
    );
    expect(await host.run(`${CURL} http://intranet.localhost:8090/`)).toBe('own');
    expect(await host.run(`${CURL} http://rhel.localhost:8090/v/version`)).toContain('etcdserver');
  });

  it("puts HAProxy's socket in /var/lib/haproxy unless /run/haproxy exists", async () => {
    const init = `${NEW} init renderer --proxy haproxy --confdir /run/socket --output /run/socket.env --force > /dev/null
      grep haproxy_socket /run/socket/conf.d/routes.toml`;
    expect(await host.run(`mkdir -p /run/haproxy; ${init}`)).toContain('"/run/haproxy/admin.sock"');
    expect(await host.run(`rm -r /run/haproxy; ${init}`)).toContain('"/var/lib/haproxy/admin.sock"');
  });
});
