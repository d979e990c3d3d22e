import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BootedSystemd } from '../packaging/booted.ts';
import { copyInstallation } from '../packaging/checkout.ts';
import { SYSTEMD_DIRECTORY } from '../packaging/units.ts';
import { requirePeers } from '../support/peers.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { readRunbook } from './runbook.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 250 };
/** The store runs on the same host, as a unit that the test starts and stops. */
const INSTALL_SCRIPT = `ln -sf /opt/program/roster /opt/program/rosterctl /usr/local/bin/
cp /opt/program/units/roster.service /opt/program/units/roster-confd.service /etc/systemd/system/
cp /opt/program/units/default/* /etc/default/
systemd-sysusers /opt/program/units/sysusers.d/roster.conf`;

/** Boots a host up to `basic.target`, so that no service has started yet. */
async function startHost(): Promise<BootedSystemd> {
  const directory = mkdtempSync(join(tmpdir(), 'roster-first-boot-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  chmodSync(directory, 0o755);
  mkdirSync(join(directory, 'project'));
  await copyInstallation(join(directory, 'project'));
  cpSync(SYSTEMD_DIRECTORY, join(directory, 'units'), { recursive: true });
  for (const [name, part] of Object.entries({ roster: 'server', rosterctl: 'ctl' })) {
    const main = `/opt/program/project/node_modules/rosterd/dist/${part}/main.js`;
    writeFileSync(join(directory, name), `#!/bin/sh\nexec ${process.execPath} ${main} "$@"\n`, { mode: 0o755 });
  }
  const host = await BootedSystemd.boot(directory);
  onTestFinished(() => host.stop());
  const readState = () => host.run('systemctl is-system-running || true').catch(() => '');
  await expect.poll(readState, POLL_OPTIONS).toMatch(/running|degraded/);
  await host.run(INSTALL_SCRIPT);
  return host;
}

it('starts a service only with its rendered file, and without the store on later boots', async (context) => {
  context.skip(BootedSystemd.findSkipReason() !== undefined, BootedSystemd.findSkipReason());
  requirePeers(context, 'nginx', 'curl');
  const {
    'Publish the values': publish,
    'Prepare the image': prepare,
    'Check the host': check,
    ...others
  } = readRunbook('docs/first-boot.md');
  expect(others).toEqual({});
  const host = await startHost();
  const boot = () =>
    host.run(
      'systemctl stop nginx roster-confd multi-user.target; systemctl daemon-reload; systemctl start multi-user.target',
    );
  const request = () => host.run(check!).catch(() => 'down');
  const readLog = (unit: string) => host.run(`journalctl --unit ${unit} --output cat`);

  await host.run(prepare!);
  await boot();
  await expect.poll(() => readLog('nginx'), POLL_OPTIONS).toContain('Scheduled restart');
  await host.run('systemctl start roster');
  await expect.poll(() => readLog('roster-confd'), POLL_OPTIONS).toContain('/config/shop/greeting');
  expect(await readLog('nginx')).not.toContain('Started');
  await host.run(publish!);
  await expect.poll(request, POLL_OPTIONS).toBe('hello');
  await expect.poll(() => readLog('roster-confd'), POLL_OPTIONS).toMatch(/\breloaded\b/);
  const confirmed = await host.run('rosterctl config publish /config/shop/ greeting=hi -m Second --wait 2>&1');
  expect([confirmed, await request()]).toEqual([expect.stringContaining('1 of 1 instance updated'), 'hi']);
  await host.run(publish!);
  await expect.poll(request, POLL_OPTIONS).toBe('hello');

  await host.run(`systemctl stop roster-confd; ${publish!.replace('hello', 'changed')} systemctl stop roster`);
  await boot();
  expect(await request()).toBe('hello');
  await host.run('systemctl start roster');
  await expect.poll(request, POLL_OPTIONS).toBe('changed');
});
