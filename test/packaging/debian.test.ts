import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findExecutable, release } from '../support/executable.ts';
import { findDownload } from '../support/offline.ts';
import { BootedSystemd } from './booted.ts';

const SOON = { timeout: 60_000 };

const isPossible = findExecutable() !== undefined && BootedSystemd.obstacle() === undefined;
const root = isPossible ? findDownload('debianRoot') : undefined;

/** A copy of the package with a higher version. */
function makeNewer(file: string, newer: string): void {
  const content = `${newer}.content`;
  execFileSync('dpkg-deb', ['--raw-extract', file, content]);
  const control = join(content, 'DEBIAN/control');
  writeFileSync(control, readFileSync(control, 'utf8').replace(/^Version: .*$/m, 'Version: 99.0'));
  execFileSync('dpkg-deb', ['-Znone', '--build', content, newer], { stdio: 'ignore' });
  rmSync(content, { recursive: true });
}

describe.skipIf(root === undefined)('the package on a fresh Debian', () => {
  let folder = '';
  let systemd: BootedSystemd;
  const run = (script: string) => systemd.run(script);
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'roster-debian-'));
    const files = join(folder, 'files');
    const found = readdirSync(dirname(release)).find((name) =>
      name.endsWith(process.arch === 'x64' ? '_amd64.deb' : '_arm64.deb'),
    );
    cpSync(join(dirname(release), found!), join(files, 'roster.deb'));
    makeNewer(join(files, 'roster.deb'), join(files, 'newer.deb'));
    for (const path of [folder, files]) chmodSync(path, 0o755);
    systemd = await BootedSystemd.boot(files, root);
  });
  afterAll(async () => {
    await systemd?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  it('makes users and folders, and starts nothing', async () => {
    await expect
      .poll(() => run('systemctl is-system-running || true').catch(() => ''), SOON)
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

  it('installs the SBOM of the executable', async () => {
    expect(await run('cat /usr/share/roster/roster.cdx.json')).toBe(
      readFileSync(join(release, 'roster.cdx.json'), 'utf8'),
    );
  });

  it('goes on with the new program after an upgrade, with all settings and data', async () => {
    const settings = 'ETCD_NAME=changed\nETCD_AUTO_COMPACTION_RETENTION=24\n';
    await run(`printf '${settings}' > /etc/default/roster`);
    const pid = () => run('systemctl show --property MainPID --value roster');
    const before = await pid();
    await run('dpkg --install /opt/program/newer.deb');
    expect(await run('cat /etc/default/roster')).toBe(settings);
    await expect.poll(pid, SOON).not.toMatch(new RegExp(`^(?:0|${before.trim()})\n$`));
    await expect.poll(() => run('rosterctl get /a || true'), SOON).toBe('/a\napple\n');
    expect(await run('rosterctl member list')).toContain('changed');
  });

  it('leaves the settings when it is removed, and only the data when it is purged', async () => {
    await run('dpkg --remove roster');
    expect(await run('ls /usr/bin/roster* /usr/lib/systemd/system/roster* 2>/dev/null || true')).toBe('');
    expect(await run('systemctl list-units --all --plain --no-legend "roster*"')).toBe('');
    expect(await run('find /etc/systemd -name "roster*"')).toBe('');
    expect(await run('cat /etc/default/roster')).toContain('changed');
    expect(await run('dpkg --purge roster')).toContain('Keeping the Roster data in /var/lib/roster.');
    expect(await run('find / -xdev -name "*roster*" -not -path "/var/lib/roster*" -not -path "/proc/*"')).toBe('');
    expect(await run('ls /var/lib/roster')).toContain('member');
  });
});
