/** Sets up a cluster whose hosts use client certificates, and moves it to tokens under load. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BootedSystemd } from '../packaging/booted.ts';
import { DebianHosts } from '../packaging/debian-hosts.ts';
import { resolveDebianPackagePath } from '../packaging/debian-package.ts';
import { findExecutable, releaseDir } from '../support/executable.ts';
import { findDownload } from '../support/offline.ts';
import { requirePeers } from '../support/peers.ts';
import { TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { readPage } from './pages.ts';
import { runInSession } from './runbook.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 500 };
const MEMBERS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
const [AGENT, PROXY] = ['10.0.0.4', '10.0.0.5'] as const;
const HOST_BY_ROLE = { agent: AGENT, backup: AGENT, renderer: PROXY };

const canRun =
  TIER === 'soak' &&
  process.env.ROSTER_TEST_NETWORK !== 'host' &&
  findExecutable() !== undefined &&
  BootedSystemd.findSkipReason() === undefined;
const root = canRun ? findDownload('debianRoot') : undefined;

const SETUP_SCRIPT = `roster tls ca
roster tls member a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
roster tls client root agent renderer backup
members=a=10.0.0.1,b=10.0.0.2,c=10.0.0.3
for member in \${members//,/ }; do
  scp -r tls/\${member%=*} root@\${member#*=}:/etc/roster/
  ssh root@\${member#*=} roster init member --tls /etc/roster/\${member%=*} --members $members
done
for host in ${MEMBERS.join(' ')}; do ssh -n root@$host systemctl enable --now roster & done; wait

export ETCDCTL_ENDPOINTS=${MEMBERS.map((address) => `${address}:2379`)}
export ETCDCTL_CACERT=tls/root/ca.pem ETCDCTL_CERT=tls/root/cert.pem ETCDCTL_KEY=tls/root/key.pem
for user in agent renderer backup; do rosterctl user add $user --preset $user --no-password; done

scp -r tls/agent tls/backup root@${AGENT}:/etc/roster/
scp web.toml root@${AGENT}:/etc/roster/services.d/
ssh root@${AGENT} roster init agent --tls /etc/roster/agent --endpoints $ETCDCTL_ENDPOINTS --no-docker --now
ssh root@${AGENT} roster init backup --tls /etc/roster/backup --endpoints $ETCDCTL_ENDPOINTS --now
scp -r tls/renderer root@${PROXY}:/etc/roster/
scp nginx.toml root@${PROXY}:/etc/confd/conf.d/
scp nginx.tmpl root@${PROXY}:/etc/confd/templates/
ssh root@${PROXY} roster init renderer --tls /etc/roster/renderer --endpoints $ETCDCTL_ENDPOINTS --now`;

/** Returns the inline code of the manual's procedure that starts with `prefix`. */
function quoteManual(prefix: string): string {
  const [section] = /## Move from client certificates to tokens\n.*?\n## /s.exec(readPage('docs/tokens.md'))!;
  return section.split('`').find((code) => code.startsWith(prefix))!;
}

it.skipIf(root === undefined)('a cluster moves to tokens without a failed request', async (context) => {
  const { nginx, curl } = requirePeers(context, 'nginx', 'curl');
  const directory = mkdtempSync(join(tmpdir(), 'roster-move-'));
  const hosts = new DebianHosts(directory, root!, resolveDebianPackagePath());
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') process.stderr.write(await hosts.readLogs());
    await hosts.close();
    rmSync(directory, { recursive: true, force: true });
  });
  const run = (commands: string) =>
    runInSession(directory, `${hosts.bin}:${releaseDir}:${process.env.PATH}`, commands, 'pw');
  const waitForMembers = () =>
    expect.poll(() => run('rosterctl endpoint health && echo ok'), POLL_OPTIONS).toMatch(/^ok$/m);

  await Promise.all([...MEMBERS, AGENT, PROXY].map((address) => hosts.boot(address)));
  for (const address of [AGENT, PROXY]) {
    hosts.install(address, nginx);
    await hosts.run(
      address,
      `mkdir -p /etc/nginx /var/log/nginx /var/lib/nginx
      echo 'events {} http { server { listen 8080; return 200 web; } }' > /etc/nginx/nginx.conf
      systemd-run --service-type forking nginx`,
    );
  }
  const [, resource, template] = /```toml\n(.*?)```.*?```go\n(.*?)```/s.exec(readPage('docs/load-balancing.md'))!;
  const files = {
    'web.toml': '[[service]]\nname = "web"\nport = 8080\ntags = ["blue"]\nattrs = { zone = "a" }\n',
    'nginx.toml': resource!,
    'nginx.tmpl': template!,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  await run(SETUP_SCRIPT);
  hosts.install(AGENT, curl);
  const request = `curl --silent --max-time 30 --write-out ' %{http_code}\\n' http://${PROXY}`;
  await expect.poll(() => hosts.run(AGENT, request), POLL_OPTIONS).toBe('web 200\n');
  const readCreation = async () =>
    JSON.parse(await run('rosterctl --command-timeout 30s get --prefix /services/web/ -w json')).kvs[0].create_revision;
  const created = await readCreation();
  await hosts.run(AGENT, `exec > /run/responses 2>&1; while sleep 0.02; do ${request} || true; done &`);

  for (const address of MEMBERS) {
    await hosts.run(address, `echo ${quoteManual('ETCD_')} >> /etc/default/roster; systemctl restart roster`);
    await waitForMembers();
  }
  for (const [role, address] of Object.entries(HOST_BY_ROLE)) {
    await run(
      `${quoteManual('rosterctl token create').replaceAll('agent', role)} > FILE; scp FILE root@${address}:/root/`,
    );
    await hosts.run(address, `cd /root; ${quoteManual('roster init').replace('agent', role)}`);
  }
  for (const name of [/host4 /, /host4\/backup-/, /host5\/renderer-/])
    await expect.poll(() => run('rosterctl token hosts'), POLL_OPTIONS).toMatch(name);
  await run(quoteManual('roster tls revoke'));
  await expect(
    run('ETCDCTL_CERT=tls/agent/cert.pem ETCDCTL_KEY=tls/agent/key.pem rosterctl get /services/'),
  ).rejects.toThrow();

  expect(await readCreation()).toBe(created);
  await hosts.run(AGENT, 'echo weight = 7 >> /etc/roster/services.d/web.toml; systemctl start roster-backup');
  await expect.poll(() => hosts.run(PROXY, 'cat /etc/nginx/nginx.conf'), POLL_OPTIONS).toContain('weight=7 ');
  expect(await hosts.run(AGENT, 'sort -u /run/responses')).toBe('web 200\n');
});
