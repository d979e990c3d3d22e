import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ROSTER_VERSION } from '../../../server/config/version.ts';
import { allocateMemberPorts } from '../../docs/pages.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { NPM_OFFLINE_ENV } from '../../support/offline.ts';
import { requirePeers } from '../../support/peers.ts';
import { fetchStatus } from '../roster-command.ts';
import { findRelease } from './built-release.ts';

const release = findRelease();
const readChecksums = (directory: string) => readFileSync(join(directory, 'SHA256SUMS'), 'utf8');

describe.skipIf(release === undefined)('release artifacts', () => {
  let directory = '';
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-artifacts-'));
  });
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  it('are complete, and all have valid checksums', () => {
    const names = [
      'RELEASE-NOTES.md',
      ...['.tgz', '.cdx.json'].map((suffix) => `rosterd-${ROSTER_VERSION}${suffix}`),
      ...['amd64', 'arm64'].map((arch) => `roster_${ROSTER_VERSION}_${arch}.deb`),
      ...['x64', 'arm64']
        .flatMap((arch) => [`linux-${arch}.tar.gz`, `linux-${arch}.cdx.json`, `image-${arch}.tar.gz`])
        .map((suffix) => `roster-${ROSTER_VERSION}-${suffix}`),
    ].sort();
    expect(readdirSync(release!).sort()).toEqual([...names, 'SHA256SUMS'].sort());
    expect(
      execFileSync('sha256sum', ['--check', 'SHA256SUMS'], {
        cwd: release,
        env: { PATH: process.env.PATH },
        encoding: 'utf8',
      }),
    ).toBe(names.map((name) => `${name}: OK\n`).join(''));
  });

  it('are identical when built later, in another directory, and with another umask and time zone', async () => {
    const script = `umask 077
      git clone --quiet --shared "$0" checkout && cd checkout
      mkdir release && ln -s "$1" release/parts
      npm run release`;
    const env = { ...process.env, ...NPM_OFFLINE_ENV, TZ: 'Asia/Tokyo' };
    const args = ['-ec', script, process.cwd(), join(dirname(release!), 'parts')];
    const { stderr } = await promisify(execFile)('sh', args, { cwd: directory, env });
    expect(stderr).toContain('[6/6] building the arm64 container image');
    expect(readChecksums(join(directory, 'checkout/release', ROSTER_VERSION))).toBe(readChecksums(release!));
  });

  it("include an arm64 binary that serves the store under emulation, with the image's libraries", async (context) => {
    const { 'qemu-aarch64-static': qemu } = requirePeers(context, 'qemu-aarch64-static');
    const root = join(directory, 'root');
    mkdirSync(root);
    for (const kind of ['image', 'linux'])
      execFileSync('tar', ['-xzf', join(release!, `roster-${ROSTER_VERSION}-${kind}-arm64.tar.gz`), '-C', directory]);
    execFileSync('tar', ['-xf', join(directory, 'layer.tar'), '-C', root]);
    const programs = join(directory, `roster-${ROSTER_VERSION}-linux-arm64`);
    execFileSync('cmp', [join(programs, 'roster'), join(root, 'usr/bin/roster')]);
    expect(readFileSync(join(root, 'etc/os-release'), 'utf8')).toMatch(/^ID=debian$/m);

    const { endpoint, env } = await allocateMemberPorts();
    const store = new TestProcess(
      qemu,
      ['-L', root, join(programs, 'roster'), 'serve', '--data-dir', join(directory, 'data')],
      env,
    );
    try {
      await expect.poll(() => fetchStatus(`http://${endpoint}/readyz`), { timeout: 300_000 }).toBe(200);
      const ctl = (...args: string[]) =>
        spawnSync(
          qemu,
          [
            '-L',
            root,
            join(programs, 'rosterctl'),
            '--endpoints',
            endpoint,
            '--dial-timeout',
            '60s',
            '--command-timeout',
            '60s',
            ...args,
          ],
          {
            env: { NODE_DEBUG: 'roster' },
            encoding: 'utf8',
          },
        );
      expect(ctl('put', '/a', 'apple').stdout).toBe('OK\n');
      const { stdout, stderr } = ctl('get', '/a');
      expect(stdout).toBe('/a\napple\n');
      expect(new Set(stderr.match(/code cache \w+/g))).toEqual(new Set(['code cache accepted']));
    } finally {
      await store.kill('SIGKILL');
    }
  });
});
