import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { BootedSystemd } from '../packaging/booted.ts';
import { DebianHosts, TEST_ADDRESS } from '../packaging/debian-hosts.ts';
import { findExecutable, releaseDir } from '../support/executable.ts';
import { findDownload } from '../support/offline.ts';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { findPeer, requirePeers } from '../support/peers.ts';
import { SOAK_ONLY } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { readPage } from './pages.ts';
import { readRunbook, runInSession } from './runbook.ts';

const PACKAGE_ROOT = fileURLToPath(new URL('../..', import.meta.url));
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 250 };
const MEMBERS = { a: '10.0.0.1', b: '10.0.0.2', c: '10.0.0.3' };
const ADDRESSES = Object.values(MEMBERS);
const [AGENT, PROXY] = ['10.0.0.4', '10.0.0.5'] as const;

const SITE = 'shop.example.com';
const NGINX_FILE = '/etc/nginx/sites-enabled/zz-roster';

const {
  'Check the result': CHECK,
  'Connect people, Prometheus and pipelines': CONNECT,
  'Replace a dead member': REPLACE,
  'Rotate certificates': ROTATE,
  ...sections
} = readRunbook('docs/production.md');
const SETUP = Object.values(sections).join('');
/** Runs a command as a client that has the CA, but no certificate. */
const WITHOUT_CERTIFICATE = 'ETCDCTL_CACERT=tls/ca.pem ETCDCTL_CERT= ETCDCTL_KEY=';

const DEFINITION = /```toml\n(.*?)```/s.exec(readPage('docs/production.md'))![1]!;

it('the production guide needs at most 15 Roster commands, none of them in a loop', () => {
  const command = /\b(?:roster|rosterctl) [a-z]/g;
  expect(`${SETUP}${CHECK}`.match(command)!.length).toBeLessThanOrEqual(15);
  expect(SETUP.match(/^(?:for | ).*/gm)!.join('\n')).not.toMatch(command);
});

// The test bridge must not be created in the host's network namespace.
const isIsolated = process.env.ROSTER_TEST_NETWORK !== 'host';
const canRun = isIsolated && findExecutable() !== undefined && BootedSystemd.findSkipReason() === undefined;
const pebbleProgram = canRun ? findPeer('pebble') : undefined;
const root = pebbleProgram ? findDownload('debianRoot') : undefined;

// Each test builds on the state left by the previous one.
describe.skipIf(root === undefined)('the production guide on five Debian hosts', () => {
  let directory = '';
  let hosts: DebianHosts;
  let pebble: Pebble;
  let changes = 0;
  const run = (commands: string, password?: string) =>
    runInSession(directory, `${hosts.bin}:${releaseDir}:${process.env.PATH}`, commands, password);
  const runOnMembers = (script: string) => Promise.all(ADDRESSES.map((address) => hosts.run(address, script)));
  const logIn = (password: string) => run(`rosterctl --command-timeout 30s --user root:${password} user list`);
  const listWrites = async () => (await hosts.run(AGENT, 'cat /run/writes')).split('\n').slice(0, -1);
  const countWrites = async () => (await listWrites()).length;
  const countVoters = async () => (await run('rosterctl member list')).match(/ started, .*false$/gm)?.length;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-production-'));
    hosts = new DebianHosts(directory, root!);
    pebble = await startPebble(pebbleProgram!, { address: TEST_ADDRESS, httpPort: 80 });
    pebble.dns.overrides.set(SITE, [PROXY]);
    await Promise.all([...[...ADDRESSES, AGENT].map((address) => hosts.boot(address)), hosts.boot(PROXY, '/')]);
  });
  beforeEach((context) => {
    requirePeers(context, 'nginx');
    context.onTestFailed(async () => void process.stderr.write(await hosts.readLogs()));
  });
  afterAll(async () => {
    await Promise.all([hosts?.close(), pebble?.stop()]);
    rmSync(directory, { recursive: true, force: true });
  });

  async function startLoad() {
    hosts.install(AGENT, process.execPath);
    await run(`scp -r '${PACKAGE_ROOT}'{package.json,dist/client,dist/chunks,test/docs/production-load.mjs} root@${AGENT}:/opt/
      rosterctl user add load --no-password
      rosterctl role add load
      rosterctl role grant-permission load write --prefix /load/
      rosterctl user grant-role load load
      rosterctl token create load --user load > token
      scp token tls/ca.pem site-ca.pem root@${AGENT}:/opt/`);
    const args = `/opt/client/index.js /opt ${PROXY} ${ADDRESSES.join(' ')}`;
    await hosts.run(AGENT, `touch /run/writes; systemd-run --unit roster-load node /opt/production-load.mjs ${args}`);
  }

  /**
   * Asserts that a change propagates from the agent to the proxy, every member has the writes, and no request has
   * failed.
   */
  async function expectWorking(writes?: readonly string[]) {
    const count = await countWrites();
    const path = `/change${++changes}`;
    const definition = DEFINITION.replace(`"${SITE}"`, `$&, "${SITE}${path}"`);
    await hosts.run(AGENT, `echo '${definition}' > /web.toml; mv /web.toml /etc/roster/services.d/`);
    await expect.poll(() => hosts.run(PROXY, `cat ${NGINX_FILE}`), POLL_OPTIONS).toContain(path);
    await expect.poll(countWrites, POLL_OPTIONS).toBeGreaterThan(count);
    const expected = writes ?? (await listWrites());
    for (const address of ADDRESSES) {
      const read = `ETCDCTL_ENDPOINTS=${address} rosterctl --command-timeout 30s get --prefix --keys-only /load/`;
      const stored = new Set((await run(read)).split('\n'));
      expect(
        expected.filter((key) => !stored.has(key)),
        `lost on ${address}`,
      ).toEqual([]);
    }
    expect(await hosts.run(AGENT, 'sort -u /run/responses')).toBe('web\n');
  }

  it('sets up a cluster that passes the production checklist', async (context) => {
    hosts.install(AGENT, requirePeers(context, 'nginx').nginx);
    await hosts.run(
      AGENT,
      `mkdir -p /etc/nginx /var/log/nginx /var/lib/nginx
      echo 'events {} http { server { listen 8080; return 200 web; } }' > /etc/nginx/nginx.conf
      systemd-run --service-type forking nginx`,
    );
    // With these settings in place, the guide's commands order from Pebble.
    await hosts.run(
      PROXY,
      `echo '${pebble.ca}' > /etc/roster/pebble.pem
      echo CONFD_ACME_DIRECTORY=${pebble.directory} >> /etc/default/roster-confd
      echo CONFD_ACME_CA_FILE=/etc/roster/pebble.pem >> /etc/default/roster-confd
      echo ${PROXY} ${SITE} >> /etc/hosts
      systemctl start nginx`,
    );
    writeFileSync(join(directory, 'web.toml'), DEFINITION);
    writeFileSync(join(directory, 'site-ca.pem'), pebble.root);

    await run(SETUP, 'first');
    await expect
      .poll(() => run(CHECK!), { ...POLL_OPTIONS, interval: 1000 })
      .toMatch(/^Production checklist:\n(?: {2}pass .*\n){7} {2}pass +HTTPS on the load balancers/m);
    expect(pebble.countOrders()).toBe(1);
    // On a busy machine, doctor can warn about slow reads instead.
    await expect.poll(() => run('rosterctl doctor'), POLL_OPTIONS).toContain('3/3 members healthy');
    await startLoad();
    await expectWorking();
    await expect.poll(() => run('rosterctl route list'), POLL_OPTIONS).toMatch(/^shop\S+ +web +1\/1 +active/m);
    expect(await hosts.run(AGENT, 'systemctl is-active roster-backup.timer; ls /var/backups/roster')).toContain('.db');
    const enrolled = await run('rosterctl token hosts');
    for (const name of [/host4 /, /host4\/backup-/, /host5\/renderer-/]) expect(enrolled).toMatch(name);
  });

  it('admits a person, Prometheus and a pipeline without client certificates', async (context) => {
    requirePeers(context, 'curl');
    await run(CONNECT!);
    const request = (path: string, flags = '') =>
      run(`curl --silent --show-error --fail --cacert tls/ca.pem ${flags} https://${MEMBERS.a}:2379${path}`);
    const callConsole = async (name: string, flags = '') =>
      JSON.parse(await request(`/console/api/${name}`, `--cookie cookies --cookie-jar cookies ${flags}`));
    const { token: requestToken } = await callConsole('session');
    const body = `'{"name":"","password":"'$(cat tokens/alice)'"}'`;
    await callConsole('login', `--header x-roster-token:${requestToken} --json ${body}`);
    expect(JSON.stringify(await callConsole('session'))).toContain('"alice"');

    await expect(request('/metrics')).rejects.toThrow(/error: 40[13]/);
    expect(await request('/metrics', '--oauth2-bearer $(cat tokens/prometheus)')).toContain('etcd_server_has_leader 1');

    const runAs = (token: string, args: string) =>
      run(`${WITHOUT_CERTIFICATE} ROSTER_TOKEN=$(cat tokens/${token}) rosterctl ${args}`);
    await run('mkdir config; printf 8080 > config/port');
    await runAs('deploy-web', 'apply config --prefix /config/web/ -m first');
    expect(await run('rosterctl get /config/web/port --print-value-only')).toBe('8080\n');
    for (const token of ['alice', 'prometheus', 'deploy-web']) {
      await expect(runAs(token, 'put /config/a 1')).rejects.toThrow('permission denied');
    }
  });

  it('rejects settings that a packaged service could not use', async () => {
    await run(`scp -r tls/root root@${PROXY}:/run/`);
    const initBackup = (directory: string) =>
      hosts.run(
        PROXY,
        `mkdir -m 700 ${directory}; cp /run/root/* ${directory}
        roster init backup --endpoints ${MEMBERS.a} --tls ${directory}`,
      );
    await expect(initBackup('/root/tls')).rejects.toThrow('move the files under /etc/roster');
    await expect(initBackup('/etc/private')).rejects.toThrow('user roster cannot open /etc/private');
    expect(await hosts.run(PROXY, 'roster init --name old')).toContain('overrides the packaged unit');
    await expect(hosts.run(PROXY, 'roster init member')).rejects.toThrow('would ignore /etc/default/roster');
  });

  it('replaces a dead leader', async () => {
    await run('rosterctl move-leader c');
    await hosts.destroy(MEMBERS.c);
    await hosts.boot(MEMBERS.c);
    expect(await run(REPLACE!)).toContain('c is a voting member');
    expect(await countVoters()).toBe(3);
    await expectWorking();
  });

  it('resumes a join that is killed at any of its systemd calls', SOAK_ONLY, async () => {
    await hosts.run(MEMBERS.b, 'systemctl disable --now roster; rm -r /var/lib/roster; mkdir /opt/fault');
    await run(`scp -r tls/root root@${MEMBERS.b}:/run/`);
    const command = `roster join ${MEMBERS.a} --replace b --tls /etc/roster/b --cert /run/root/cert.pem --key /run/root/key.pem`;
    for (const fault of [
      '',
      '/bin/systemctl "$@"',
      '[ $1 != enable ] || exit 0',
      '/bin/systemctl "$@"; [ $1 != enable ] || exit 0',
    ]) {
      const script = `printf '#!/bin/sh\\n${fault}\\nkill -9 $PPID' > /opt/fault/systemctl; chmod +x /opt/fault/systemctl
        PATH=/opt/fault:$PATH ${command} 2>&1 || echo "exit code $?"`;
      expect(await hosts.run(MEMBERS.b, script)).toContain('exit code 137');
    }
    await expect.poll(countVoters, POLL_OPTIONS).toBe(3);
    const before = await run('rosterctl member list');
    expect(await hosts.run(MEMBERS.b, command)).toContain('b is a voting member');
    expect(await run('rosterctl member list')).toBe(before);
    await expectWorking();
  });

  it('rotates the CAs and every certificate', SOAK_ONLY, async () => {
    const [start, finish] = ROTATE!.split('rosterctl doctor\n');
    await run(`cp -r tls old\n${start}\nscp tls/ca.pem root@${AGENT}:/opt/`);
    await expect
      .poll(() => run('rosterctl doctor'), { ...POLL_OPTIONS, interval: 2000 })
      .not.toMatch(/newest CA|cannot check enrolled/);
    await run(finish!);
    const useOld = 'ETCDCTL_CERT=old/root/cert.pem ETCDCTL_KEY=old/root/key.pem rosterctl get a 2>&1 || true';
    await expect.poll(() => run(useOld), POLL_OPTIONS).toContain('certificate');
    await expectWorking();
    // Only new connections prove that every service has the new files.
    for (const address of ADDRESSES) await hosts.run(address, 'systemctl restart roster');
    await expectWorking();
  });

  it('changes a password', async () => {
    await logIn('first');
    await run('rosterctl user passwd root', 'second');
    await expect(logIn('first')).rejects.toThrow('authentication failed');
    await logIn('second');
    await expectWorking();
  });

  it('restores a backup, and resets the root password', async () => {
    const saved = await listWrites();
    await hosts.run(AGENT, 'systemctl start roster-backup');
    await run('rosterctl del --prefix /load/');
    await runOnMembers('systemctl stop roster; mkdir /backups /root/old; mv /var/lib/roster/* /root/old');
    const snapshot = (await hosts.run(AGENT, 'ls /var/backups/roster/*.db | tail -n 1')).trim();
    const restore = readRunbook('docs/backup.md')['Restore a cluster']!.replaceAll('http:', 'https:');
    for (const [name, address] of Object.entries(MEMBERS)) {
      await run(`scp root@${AGENT}:${snapshot} root@${address}:${/restore (\S+)/.exec(restore)![1]}/`);
      await hosts.run(
        address,
        restore.replace('--name a', `--name ${name}`).replace(/(?<=-urls https:..)[\d.]+/, address),
      );
    }
    await runOnMembers('systemctl start roster');
    await expectWorking(saved);

    const [reset] = /roster recover [^`]*--reset-root-password/.exec(readPage('docs/recovery.md'))!;
    await hosts.run(MEMBERS.a, `systemctl stop roster; echo third | ${reset}; systemctl start roster`);
    await expect(logIn('second')).rejects.toThrow('authentication failed');
    await logIn('third');
    await expectWorking(saved);
  });
});
