/** Upgrades and downgrades the package under load, on hosts where the last released version set up nginx. */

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

const { version: OLD_VERSION, commit: COMMIT } = LAST_RELEASED;
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 250 };
const CURL = 'curl --silent --max-time 30';
const TEMPLATE = '/etc/confd/templates/routes.tmpl';
const INCLUDES = '/etc/confd/templates/routes.d';
const INIT = 'roster init renderer --proxy nginx';
const LOAD_CLIENTS = 2;
const DIRECTIVE = 'add_header X-Edit kept;';
const EDITS = {
  'built-in': `mkdir -p ${INCLUDES}; echo '${DIRECTIVE}' > ${INCLUDES}/all-hosts.conf`,
  customized: `${INIT} --write-template; sed -i 's/^ *proxy_set_header X-Real-IP/${DIRECTIVE}\\n&/' ${TEMPLATE}`,
};

/** The application is a separate nginx, so that it outlives the upgrade. */
const buildSetupScript = (node: string) => `hostname ${node}
rm -f /usr/sbin/policy-rc.d
dpkg --install /opt/program/old.deb
echo 'pid /run/app.pid; events {} http { access_log off; server { listen 9000; return 200 app; } }' > /run/app.conf
systemd-run --unit app --service-type forking nginx -c /run/app.conf
systemctl start nginx roster
roster init agent --endpoints 127.0.0.1 --no-docker --now
${INIT} --proxy-http-port 8080 --allow-loopback --now`;

/** Each client sends ten requests per connection, and records the status of every request. */
const LOAD_SCRIPT = `exec > /dev/null 2>&1
for client in $(seq ${LOAD_CLIENTS}); do
  for n in $(seq 100000); do
    [ ! -e /run/load.stop ] || break
    ${CURL} -o /dev/null -w '%{http_code}\\n' 'http://web.localhost:8080/[1-10]' >> /run/load.$client.log || true
    sleep 0.02
  done &
done`;

async function startHost(packages: string, node: string) {
  const systemd = await BootedSystemd.boot(packages);
  onTestFinished(() => systemd.stop());
  const run = (script: string) => systemd.run(script);
  const eventually = (script: string) => expect.poll(() => run(`(${script}) 2>&1 || true`), POLL_OPTIONS);
  const readState = () => run('systemctl is-system-running || true').catch(() => '');
  await expect.poll(readState, POLL_OPTIONS).toMatch(/running|degraded/);
  await run(buildSetupScript(node));
  const listStatuses = async () => (await run('cat /run/load.*.log || true')).match(/\d+/g) ?? [];
  return {
    run,
    eventually,
    /** Returns the response, with its headers, once the renderer has applied a new route. */
    async addRoute(name: string): Promise<string> {
      const service = `name = "${name}"\nip = "127.0.0.1"\nport = 9000\nroutes = ["${name}.localhost"]`;
      await run(`printf '[[service]]\n${service}\n' > /etc/roster/services.d/${name}.toml`);
      const request = `${CURL} --include http://${name}.localhost:8080/`;
      await eventually(request).toMatch(/app$/);
      await eventually(`rosterctl route list | grep ${name}.localhost`).toMatch(/1\/1 +active/);
      return run(request);
    },
    async install(file: string, version: string): Promise<void> {
      await run(`dpkg --install /opt/program/${file} < /dev/null`);
      await eventually('/proc/$(systemctl show -p MainPID --value roster-confd)/exe version').toContain(
        `roster ${version}`,
      );
    },
    async finishLoad(): Promise<void> {
      const before = (await listStatuses()).length;
      await expect.poll(async () => (await listStatuses()).length, POLL_OPTIONS).toBeGreaterThan(before + 100);
      await run('touch /run/load.stop');
      const statuses = await listStatuses();
      const failed = statuses.filter((status) => status !== '200');
      process.stderr.write(`${node}: ${statuses.length} requests, ${failed.length} failed\n`);
      expect(failed).toEqual([]);
    },
  };
}

/** `edit` is a script that makes nginx add the header `X-Edit: kept`. */
async function upgradeAndDowngrade(packages: string, node: string, edit: string): Promise<void> {
  const host = await startHost(packages, node);
  await host.addRoute('web');
  await host.run(edit);
  await host.eventually(`${CURL} --include http://web.localhost:8080/`).toContain('X-Edit: kept');
  await host.run(LOAD_SCRIPT);
  await host.install('new.deb', ROSTER_VERSION);
  expect(await host.addRoute('upgraded')).toContain('X-Edit: kept');

  await host.run(`${INIT} --now`);
  expect(await host.addRoute('repeated')).toContain('X-Edit: kept');

  await host.run(`rosterctl downgrade enable ${OLD_VERSION}`);
  await host.install('old.deb', OLD_VERSION);
  expect(await host.addRoute('downgraded')).toContain('X-Edit: kept');
  await host.finishLoad();
}

const canRun =
  TIER === 'soak' &&
  BootedSystemd.findSkipReason() === undefined &&
  hasCommit(COMMIT) &&
  findExecutable() !== undefined;

it.skipIf(!canRun)(
  'keeps serving with the built-in and an edited template',
  { timeout: 1_200_000 },
  async (context) => {
    requirePeers(context, 'nginx', 'curl');
    const packages = await buildPackages();
    await Promise.all(Object.entries(EDITS).map(([node, edit]) => upgradeAndDowngrade(packages, node, edit)));
  },
);
