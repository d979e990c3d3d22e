import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { findExecutable, releaseDir } from '../support/executable.ts';
import { findDownload } from '../support/offline.ts';
import { requirePeers } from '../support/peers.ts';
import { TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { BootedSystemd } from './booted.ts';
import { resolveDebianPackagePath } from './debian-package.ts';
import { findMissingDocumentation } from './documentation.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };

const canRun = findExecutable() !== undefined && BootedSystemd.findSkipReason() === undefined;
const root = canRun ? findDownload('debianRoot') : undefined;

/** Copies the package and gives the copy a higher version number. */
function createNewerPackage(file: string, newer: string): void {
  const content = `${newer}.content`;
  execFileSync('dpkg-deb', ['--raw-extract', file, content]);
  const control = join(content, 'DEBIAN/control');
  writeFileSync(control, readFileSync(control, 'utf8').replace(/^Version: .*$/m, 'Version: 99.0'));
  execFileSync('dpkg-deb', ['-Znone', '--build', content, newer], { stdio: 'ignore' });
  rmSync(content, { recursive: true });
}

it.skipIf(root === undefined)('the package includes the manual, its schemas and the security policy', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-debian-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  execFileSync('dpkg-deb', ['--extract', resolveDebianPackagePath(), directory]);
  expect(findMissingDocumentation(join(directory, 'usr/share/doc/roster'))).toEqual([]);
});

// lintian takes almost a minute to scan the executable.
it.skipIf(TIER !== 'soak' || !findExecutable())('the package passes lintian', { timeout: 900_000 }, (context) => {
  const { lintian } = requirePeers(context, 'lintian');
  // lintian rejects the zstd compression that `--fast` uses.
  const flags = ['--fail-on', 'error', '--suppress-tags', 'malformed-deb-archive'];
  const { status, stdout } = spawnSync(lintian, [...flags, resolveDebianPackagePath()], { encoding: 'utf8' });
  expect(status, stdout).toBe(0);
});

describe.skipIf(root === undefined)('Debian package on a fresh install', () => {
  let directory = '';
  let systemd: BootedSystemd;
  const run = (script: string) => systemd.run(script);
  const readMainPid = () => run('systemctl show --property MainPID --value roster');
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-debian-'));
    const files = join(directory, 'files');
    cpSync(resolveDebianPackagePath(), join(files, 'roster.deb'));
    createNewerPackage(join(files, 'roster.deb'), join(files, 'newer.deb'));
    writeFileSync(join(files, 'forbid'), '#!/bin/sh\nexit 101\n', { mode: 0o755 });
    for (const path of [directory, files]) chmodSync(path, 0o755);
    systemd = await BootedSystemd.boot(files, root);
  });
  afterAll(async () => {
    await systemd?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  it('creates users and directories without starting any service', async () => {
    await expect
      .poll(() => run('systemctl is-system-running || true').catch(() => ''), POLL_OPTIONS)
      .toMatch(/running|degraded/);
    await run('dpkg --install /opt/program/roster.deb');
    expect(await run('stat --format "%U %a" /var/lib/roster /var/lib/roster-registrator')).toBe(
      'roster 700\nroster-registrator 700\n',
    );
    expect(await run('ls -d /etc/roster/services.d /etc/confd/conf.d /etc/confd/templates')).toContain('templates');
    expect(await run('systemctl is-active roster roster-registrator roster-confd || true')).toBe(
      'inactive\n'.repeat(3),
    );
    await run('systemctl enable --now roster');
    expect(await run('rosterctl put /a apple')).toBe('OK\n');
  });

  it("installs the executable's SBOM", async () => {
    expect(await run('cat /usr/share/roster/roster.cdx.json')).toBe(
      readFileSync(join(releaseDir, 'roster.cdx.json'), 'utf8'),
    );
  });

  it('installs root-only settings files, the docs, the alert rules and the dashboard', async () => {
    expect(await run('stat --format "%U %a" /etc/default/roster*')).toBe('root 600\n'.repeat(4));
    await run(
      'cd /usr/share; ls doc/roster/docs/backup.md roster/monitoring/roster-rules.yaml roster/monitoring/*.json',
    );
  });

  it('saves, prunes and reports backups, even after root has written to the directory', async () => {
    await run('rosterctl backup /var/backups/roster && rosterctl put /b banana');
    await run('echo BACKUP_FLAGS=--keep 1 >> /etc/default/roster-backup && systemctl start roster-backup');
    expect(await run('stat --format "%U %a" /var/backups/roster/*.db')).toBe('roster 600\n');
    expect(await run('rosterctl doctor --production || true')).toMatch(/pass +Recent backup/);
    await run('systemctl enable --now roster-backup.timer');
    expect(await run('systemctl list-timers --no-legend roster-backup.timer')).toMatch(/left.*roster-backup.service/);
  });

  it('finishes booting without a cluster, and keeps restarting a member until its address is available', async () => {
    await run(`echo ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380 > /etc/default/roster
      echo REGISTRATOR_FLAGS=--no-docker --files /etc/roster/services.d > /etc/default/roster-registrator
      echo '{{getv "/a"}}' > /etc/confd/templates/a
      printf '[template]\\nsrc = "a"\\ndest = "/run/a"\\nkeys = ["/a"]' > /etc/confd/conf.d/a.toml
      systemctl stop roster
      systemctl enable roster-registrator roster-confd
      timeout 60 systemctl start multi-user.target`);
    const show = (property: string) => run(`systemctl show --property ${property} --value roster`);
    await expect.poll(() => show('NRestarts').then(Number), POLL_OPTIONS).toBeGreaterThan(0);
    expect(await show('StartLimitIntervalUSec')).toBe('0\n');
    await run(': > /etc/default/roster');
    await expect.poll(() => run('systemctl is-active roster roster-confd'), POLL_OPTIONS).toBe('active\nactive\n');
    // This system has no /bin/kill.
    await run('systemctl reload roster-confd');
  });

  it('restores a backup as root', async () => {
    await run(`systemctl stop roster-confd roster-registrator roster
      rm -r /var/lib/roster/*
      rosterctl snapshot restore /var/backups/roster --data-dir /var/lib/roster
      systemctl start roster`);
    expect(await run('rosterctl get /b')).toBe('/b\nbanana\n');
  });

  it('restarts nothing if policy-rc.d forbids it', async () => {
    const before = await readMainPid();
    await run(`ln -s /opt/program/forbid /usr/sbin/policy-rc.d
      /var/lib/dpkg/info/roster.postinst configure 0.5.0
      rm /usr/sbin/policy-rc.d`);
    expect(await readMainPid()).toBe(before);
  });

  it('runs the new binary after an upgrade, with settings and data intact', async () => {
    const settings = 'ETCD_NAME=changed\nETCD_AUTO_COMPACTION_RETENTION=24\n';
    await run(`printf '${settings}' > /etc/default/roster`);
    const before = await readMainPid();
    await run('dpkg --install /opt/program/newer.deb');
    expect(await run('cat /etc/default/roster')).toBe(settings);
    await expect.poll(readMainPid, POLL_OPTIONS).not.toMatch(new RegExp(`^(?:0|${before.trim()})\n$`));
    await expect.poll(() => run('rosterctl get /a || true'), POLL_OPTIONS).toBe('/a\napple\n');
    expect(await run('rosterctl member list')).toContain('changed');
  });

  it('keeps the settings on removal, and only the data on purge', async () => {
    await run('dpkg --remove roster');
    expect(await run('ls /usr/bin/roster* /usr/lib/systemd/system/roster* 2>/dev/null || true')).toBe('');
    expect(await run('systemctl list-units --state active --plain --no-legend "roster*"')).toBe('');
    expect(await run('find /etc/systemd -name "roster*"')).toContain('multi-user.target.wants/roster.service');
    expect(await run('cat /etc/default/roster')).toContain('changed');
    expect(await run('dpkg --purge roster')).toContain('Keeping the Roster data in /var/lib/roster.');
    expect(
      await run(
        'find / -xdev -name "*roster*" -not -path "/var/lib/roster*" -not -path "/var/backups/roster" -not -path "/proc/*"',
      ),
    ).toBe('');
    expect(await run('ls /var/lib/roster')).toContain('member');
  });
});
