/** Stored certificates with Debian's proxies, under their own units and users. */

import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { issueCertificate } from '../../server/transport/tls/issue.ts';
import { findExecutable } from '../support/executable.ts';
import { startPebble } from '../support/pebble.ts';
import { requirePeers } from '../support/peers.ts';
import { TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { BootedSystemd } from './booted.ts';
import { DebianHosts, TEST_ADDRESS } from './debian-hosts.ts';

const ADDRESS = '10.0.0.1';
const [IMPORTED, ORDERED] = ['shop.example.net', 'shop.example.com'];
const LIFETIME_SECONDS = 90;
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 500 };
const KEY_FLAG = '--secret-key-file /root/lb.key';

/** The application is the web server from examples/certbot. */
const SETUP_SCRIPT = `cat > /etc/systemd/system/certbot-webroot.service <<'END'
${readFileSync('examples/certbot/certbot-webroot.service', 'utf8')}END
printf '[[service]]\\nname = "shop"\\nip = "${ADDRESS}"\\nport = 8402\\nroutes = ["${IMPORTED}", "${ORDERED}"]' > /etc/roster/services.d/shop.toml
echo ${ADDRESS} ${IMPORTED} ${ORDERED} >> /etc/hosts
systemctl start roster certbot-webroot
echo shop > /var/www/certbot/index.html
roster init agent --endpoints 127.0.0.1 --no-docker --now
rosterctl config encrypt ${KEY_FLAG} --new-key k1`;

/** Caddy would otherwise try a public CA for the hosts that have no certificate yet. */
const CADDY_SCRIPT = `mkdir -p /etc/confd/templates/routes.d
echo 'acme_ca https://127.0.0.1:1/' > /etc/confd/templates/routes.d/global.conf`;

const readSerial = (pem: string) => new X509Certificate(pem).serialNumber;

const canRun =
  TIER === 'soak' &&
  process.env.ROSTER_TEST_NETWORK !== 'host' &&
  BootedSystemd.findSkipReason() === undefined &&
  findExecutable() !== undefined;

describe.skipIf(!canRun)('an imported and an ordered certificate', { timeout: 600_000 }, () => {
  it.for(['caddy', 'nginx', 'haproxy'] as const)(
    'are served, renewed, kept and deleted with %s',
    async (proxy, context) => {
      const peers = requirePeers(context, proxy, 'pebble', 'curl', 'python3');
      const directory = mkdtempSync(join(tmpdir(), 'roster-proxies-'));
      onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
      const hosts = new DebianHosts(directory, '/');
      onTestFinished(async ({ task }) => {
        if (task.result?.state === 'fail') process.stderr.write(await hosts.readLogs());
        await hosts.close();
      });
      const pebble = await startPebble(peers.pebble, {
        address: TEST_ADDRESS,
        httpPort: 80,
        lifetimeSeconds: LIFETIME_SECONDS,
      });
      onTestFinished(() => pebble.stop());
      pebble.dns.overrides.set(ORDERED, [ADDRESS]);
      await hosts.boot(ADDRESS);
      const run = (script: string) => hosts.run(ADDRESS, script);
      const ca = await issueCertificate({ subject: { CN: 'Commercial CA' }, usage: 'ca', validityDays: 365 });

      /** Rejects unless the application responds over a verified connection. */
      async function request(host: string): Promise<string> {
        const output = await run(
          `curl --silent --show-error --max-time 10 --cacert /root/roots.pem -w '%{certs}' https://${host}/`,
        );
        expect(output).toMatch(/^shop\n/);
        return readSerial(output);
      }
      const pollSerial = (host: string) => expect.poll(() => request(host), POLL_OPTIONS);
      async function importCertificate(validityDays: number): Promise<string> {
        const { cert, key } = await issueCertificate(
          { subject: { CN: IMPORTED }, usage: ['serverAuth'], hosts: [IMPORTED], validityDays },
          ca,
        );
        await run(`echo '${cert}${key}' > /root/shop.pem; rosterctl certificate import /root/shop.pem ${KEY_FLAG}`);
        await pollSerial(IMPORTED).toBe(readSerial(cert));
        return readSerial(cert);
      }

      if (proxy === 'caddy') await run(CADDY_SCRIPT);
      if (proxy === 'nginx') await run('test -e /etc/nginx/sites-enabled/default');
      await run(`${SETUP_SCRIPT}
      echo '${ca.cert}${pebble.root}' > /root/roots.pem
      echo '${pebble.ca}' > /root/pebble.pem
      systemctl start ${proxy}
      roster init renderer --endpoints 127.0.0.1 --proxy ${proxy} --force --now ${KEY_FLAG} --acme-email ops@example.com \\
        --acme-domain example.com --acme-directory ${pebble.directory} --acme-ca-file /root/pebble.pem`);
      await importCertificate(90);
      await pollSerial(ORDERED).toBeDefined();
      const first = await request(ORDERED);
      const countValid = async () => (await run('rosterctl certificate list')).match(/ 1 of 1 +valid$/gm)?.length;
      await expect.poll(countValid, POLL_OPTIONS).toBe(2);
      const findKeys = (text: string) => `grep -rls -e '${text}' /etc/${proxy} /var/lib/roster-confd || true`;
      expect(await run(`setpriv --reuid nobody --regid nogroup --clear-groups ${findKeys('PRIVATE KEY')}`)).toBe('');

      const imported = await importCertificate(180);
      await pollSerial(ORDERED).not.toBe(first);
      // This certificate stays current until the CA resumes.
      pebble.pause();
      const renewed = await request(ORDERED);

      await run(`systemctl stop roster-confd roster; systemctl restart ${proxy}`);
      await pollSerial(IMPORTED).toBe(imported);
      expect(await request(ORDERED)).toBe(renewed);
      await run('systemctl start roster roster-confd');

      const keyLine = (await run('grep -A 2 "BEGIN PRIVATE KEY" /root/shop.pem | tail -n 1')).trim();
      expect(await run(findKeys(keyLine))).not.toBe('');
      await run(`for host in ${IMPORTED} ${ORDERED}; do rosterctl certificate delete $host ${KEY_FLAG}; done`);
      // Exit code 60 would mean that the proxy still presents a certificate, such as an expired one.
      for (const host of [IMPORTED, ORDERED])
        await expect.poll(() => request(host).catch(String), POLL_OPTIONS).toMatch(/curl: \((?:7|35)\)/);
      await expect.poll(() => run(findKeys(keyLine)), POLL_OPTIONS).toBe('');
      pebble.resume();
      await pollSerial(ORDERED).not.toBe(renewed);
      expect(await run(`systemctl show --value --property NRestarts ${proxy}`)).toBe('0\n');
    },
  );
});
