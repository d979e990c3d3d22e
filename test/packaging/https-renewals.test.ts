/** Two packaged HAProxy load balancers serve short-lived certificates while members, renderers and the CA fail. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import { PUBLISHED_PREFIX, parsePublishedTemplate } from '../../model/renderer-report.ts';
import { runInSession } from '../docs/runbook.ts';
import { findExecutable, releaseDir } from '../support/executable.ts';
import { requireDownload } from '../support/offline.ts';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { requirePeers } from '../support/peers.ts';
import { readEnvInteger, TIER } from '../support/tier.ts';
import { BootedSystemd } from './booted.ts';
import { DebianHosts, TEST_ADDRESS } from './debian-hosts.ts';

const DURATION_MS = readEnvInteger('ROSTER_HTTPS_SECONDS', 1_800) * 1_000;
const LIFETIME_MS = 300_000;
/** Pebble's renewal window is the whole lifetime, so renewal is due in the middle of it. */
const RENEWAL_AGE_MS = LIFETIME_MS / 2;
const CA_PAUSE_MS = 30_000;
const FAULT_GAP_MS = { min: 15_000, max: 45_000 };
const POLL_OPTIONS = { timeout: 180_000, interval: 1_000 };
const MEMBERS = { a: '10.0.0.1', b: '10.0.0.2', c: '10.0.0.3' };
const BALANCERS = ['10.0.0.4', '10.0.0.5'];
/** Runs the front, the application and the load. */
const OUTSIDE = '10.0.0.6';
const APPLICATION_PORT = 8080;
const SERVICES = Array.from({ length: 10 }, (_, service) =>
  Array.from({ length: 5 }, (_, site) => `site${site}.app${service}.example.com`),
);
const HOSTS = SERVICES.flat();

const DEFINITIONS = SERVICES.map(
  (routes, i) =>
    `[[service]]\nname = "app${i}"\nip = "${OUTSIDE}"\nport = ${APPLICATION_PORT}\nroutes = ${JSON.stringify(routes)}\n`,
).join('');

/** The public names point to this front, which takes the load balancers in turn. */
const OUTSIDE_CONFIG = `defaults
  timeout connect 5s
  timeout client 1h
  timeout server 1h
listen front
  bind :80
  balance roundrobin
${BALANCERS.map((address) => `  server ${address} ${address}:80`).join('\n')}
frontend application
  mode http
  bind :${APPLICATION_PORT}
  http-request return status 200 content-type text/plain lf-string %[req.hdr(host)]
`;

const buildSetupScript = ({
  directory,
  caFile,
}: Pebble) => `scp outside.cfg root.pem '${fileURLToPath(new URL('https-load.mjs', import.meta.url))}' root@${OUTSIDE}:/opt/
ssh root@${OUTSIDE} systemd-run haproxy -f /opt/outside.cfg
roster tls ca
roster tls member a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
roster tls client root
for member in a=10.0.0.1 b=10.0.0.2 c=10.0.0.3; do
  scp -r tls/\${member%=*} root@\${member#*=}:/etc/roster/
  ssh root@\${member#*=} roster init member --tls /etc/roster/\${member%=*} \\
    --members a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 --client-cert-optional
done
for host in 10.0.0.{1,2,3}; do ssh root@$host systemctl enable --now roster & done; wait
export ETCDCTL_ENDPOINTS=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 ETCDCTL_COMMAND_TIMEOUT=30s
export ETCDCTL_CACERT=tls/root/ca.pem ETCDCTL_CERT=tls/root/cert.pem ETCDCTL_KEY=tls/root/key.pem
rosterctl token create agent --join --preset agent > agent
rosterctl token create lb --join --preset load-balancer > lb
rosterctl config encrypt --secret-key-file lb.key --new-key k1
scp agent root@10.0.0.1:/root/
scp apps.toml root@10.0.0.1:/etc/roster/services.d/
ssh root@10.0.0.1 roster init agent --join-file /root/agent --no-docker --now
for host in ${BALANCERS.join(' ')}; do
  scp lb lb.key ${caFile} root@$host:/root/
  scp hosts root@$host:/etc/
  ssh root@$host systemctl start haproxy
  ssh root@$host roster init renderer --join-file /root/lb --proxy haproxy --force --secret-key-file /root/lb.key \\
    --acme-email ops@example.com --acme-domain example.com --acme-directory ${directory} --acme-ca-file /root/ca.pem --now
done`;

type Shell = (commands: string) => Promise<string>;

/** Each fault resolves once the process is back. */
function defineFaults(hosts: DebianHosts, run: Shell, pebble: Pebble): Record<string, () => Promise<void>> {
  async function kill(address: string, unit: string): Promise<void> {
    const show = (property: string) => hosts.run(address, `systemctl show --value --property ${property} ${unit}`);
    const pid = await show('MainPID');
    expect(Number(pid)).toBeGreaterThan(1);
    await hosts.run(address, `kill -KILL ${pid}`);
    await expect.poll(() => show('MainPID'), POLL_OPTIONS).not.toBeOneOf([pid, '0\n']);
    await expect.poll(() => show('ActiveState'), POLL_OPTIONS).toBe('active\n');
  }
  const findIssuer = () =>
    vi.waitFor(async () => {
      const { kvs } = JSON.parse(await run(`rosterctl get --prefix ${PUBLISHED_PREFIX} -w json`));
      const keys = (kvs as { key: string; value: string }[])
        .filter(({ value }) => parsePublishedTemplate(atob(value))?.routing?.certificates?.isIssuer)
        .map(({ key }) => atob(key));
      expect(keys).toHaveLength(1);
      return BALANCERS.find((address) => keys[0]!.includes(`host${address.at(-1)}`))!;
    }, POLL_OPTIONS);
  let turn = 0;
  return {
    issuer: async () => kill(await findIssuer(), 'roster-confd'),
    member: () => kill(Object.values(MEMBERS)[turn++ % 3]!, 'roster'),
    renderer: async () => kill(BALANCERS[1 - BALANCERS.indexOf(await findIssuer())]!, 'roster-confd'),
    CA: async () => {
      pebble.pause();
      await sleep(CA_PAUSE_MS);
      pebble.resume();
    },
  };
}

/** Renewals come in waves, so a fault is brought forward when an order arrives. Resolves with the number of faults. */
async function injectFaults(faults: Record<string, () => Promise<void>>, pebble: Pebble): Promise<number> {
  const names = Object.keys(faults);
  // With a single rotation, the same fault would fall between the waves every time.
  const turns = { 'during orders': 0, 'between orders': 0 };
  const endMs = Date.now() + DURATION_MS;
  while (Date.now() < endMs) {
    await sleep(FAULT_GAP_MS.min);
    const [orders, latestMs] = [pebble.countOrders(), Date.now() + FAULT_GAP_MS.max - FAULT_GAP_MS.min];
    while (pebble.countOrders() === orders && Date.now() < latestMs) await sleep(100);
    const when = pebble.countOrders() > orders ? 'during orders' : 'between orders';
    const name = names[turns[when]++ % names.length]!;
    process.stderr.write(
      `${new Date().toISOString()} ${name} ${when}, after ${pebble.countCertificates()} certificates\n`,
    );
    await faults[name]!();
  }
  return turns['during orders'] + turns['between orders'];
}

const canRun =
  TIER === 'soak' &&
  process.env.ROSTER_TEST_NETWORK !== 'host' &&
  BootedSystemd.findSkipReason() === undefined &&
  findExecutable() !== undefined;

it.skipIf(!canRun)(
  'fails no request while certificates are renewed',
  { timeout: DURATION_MS + 900_000 },
  async (context) => {
    const peers = requirePeers(context, 'haproxy', 'pebble');
    const root = requireDownload(context, 'debianRoot');
    const directory = mkdtempSync(join(tmpdir(), 'roster-renewals-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    const hosts = new DebianHosts(directory, root);
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') process.stderr.write(await hosts.readLogs());
      await hosts.close();
    });
    const run: Shell = (commands) =>
      runInSession(directory, `${hosts.bin}:${releaseDir}:${process.env.PATH}`, commands);
    const pebble = await startPebble(peers.pebble, {
      address: TEST_ADDRESS,
      httpPort: 80,
      lifetimeSeconds: LIFETIME_MS / 1_000,
      nonceRejectionPercent: 5,
    });
    onTestFinished(() => pebble.stop());
    for (const host of HOSTS) pebble.dns.overrides.set(host, [OUTSIDE]);
    await Promise.all([
      ...[...Object.values(MEMBERS), OUTSIDE].map((address) => hosts.boot(address)),
      ...BALANCERS.map((address) => hosts.boot(address, '/')),
    ]);
    for (const program of [peers.haproxy, process.execPath]) hosts.install(OUTSIDE, program);
    const files = {
      'outside.cfg': OUTSIDE_CONFIG,
      'apps.toml': DEFINITIONS,
      'root.pem': pebble.root,
      hosts: `127.0.0.1 localhost\n${HOSTS.map((host) => `${OUTSIDE} ${host}\n`).join('')}`,
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    const startMs = Date.now();
    await run(buildSetupScript(pebble));
    const countValid = async () => (await run('rosterctl certificate list')).match(/ 2 of 2 +valid$/gm)?.length;
    await expect.poll(countValid, POLL_OPTIONS).toBe(HOSTS.length);

    const countReloads = (address: string) =>
      hosts.run(address, 'journalctl --unit haproxy --output cat | grep -c "New worker"').then(Number);
    const reloadsBefore = await Promise.all(BALANCERS.map(countReloads));
    await hosts.run(
      OUTSIDE,
      `systemd-run --unit load node /opt/https-load.mjs /opt/root.pem ${BALANCERS.join()} ${HOSTS.join()}`,
    );
    const faults = await injectFaults(defineFaults(hosts, run, pebble), pebble);
    const load = JSON.parse(await hosts.run(OUTSIDE, 'systemctl stop load; cat /run/load.json'));

    const reloads = await Promise.all(BALANCERS.map(async (each, i) => (await countReloads(each)) - reloadsBefore[i]!));
    const [orders, certificates] = [pebble.countOrders(), pebble.countCertificates()];
    process.stderr.write(`${JSON.stringify({ faults, orders, certificates, reloads, ...load })}\n`);
    expect(load.failures, await hosts.run(OUTSIDE, 'journalctl --unit load | head -n 50')).toBe(0);
    expect(load.reached).toBe(HOSTS.length * BALANCERS.length);
    expect(load.keptAliveRequests).toBeGreaterThan(0);
    // A fault wastes at most one order. Those that are still open get time to finish.
    await expect
      .poll(() => pebble.countOrders() - pebble.countCertificates(), POLL_OPTIONS)
      .toBeLessThanOrEqual(faults);
    // The margin allows for renewals that are brought forward to share a reload.
    expect(certificates).toBeLessThanOrEqual(HOSTS.length * Math.ceil((1.1 * (Date.now() - startMs)) / RENEWAL_AGE_MS));
    for (const count of reloads) expect(count).toBeLessThanOrEqual(certificates / 3);
    await expect.poll(countValid, POLL_OPTIONS).toBe(HOSTS.length);
  },
);
