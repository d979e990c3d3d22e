/** Runs the README's main example, unchanged, from each artifact on a Debian system that has no checkout. */

import { execFile, execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ROSTER_VERSION } from '../../../server/config/version.ts';
import { parseCommandBlocks, readExampleApplication, readPage } from '../../docs/pages.ts';
import { startDocker } from '../../support/docker.ts';
import { findDownload, NPM_OFFLINE_ENV, requireDownload } from '../../support/offline.ts';
import { requirePeers } from '../../support/peers.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { BootedSystemd } from '../booted.ts';
import { resolveDebianPackagePath } from '../debian-package.ts';
import { findRelease } from './built-release.ts';

/** Runs a shell script on the system under test, and resolves with its output. */
type Shell = (script: string) => Promise<string>;

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 500 };
const FILES = '/opt/program';
const TARBALL = `roster-${ROSTER_VERSION}-linux-${process.arch}`;

const release = findRelease();
const root =
  release !== undefined && BootedSystemd.findSkipReason() === undefined ? findDownload('exampleRoot') : undefined;
const execute = async (program: string, ...args: string[]) => (await promisify(execFile)(program, args)).stdout;
const readOutput = (script: string) => execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trim();

/** `isServing` skips `roster serve`, for a store that is already running. */
async function runExample(shell: Shell, { isServing = false } = {}): Promise<void> {
  const blocks = parseCommandBlocks(readPage('README.md'));
  const first = blocks.findIndex(({ commands }) => commands.startsWith('roster serve\n'));
  const [start, check] = blocks.slice(first);
  const commands = start!.commands
    .trim()
    .split('\n')
    .slice(isServing ? 1 : 0);
  const run = (script: string) => shell(`cd /root; export HOME=/root\n${script}`);
  await run(`cp ${FILES}/server.mjs .`);
  for (const command of commands) await run(`${command} >> example.log 2>&1 < /dev/null &`);
  try {
    await expect.poll(() => run(check!.commands), POLL_OPTIONS).toBe(check!.printed);
  } catch (error) {
    throw new Error(`the example failed with this log:\n${await run('cat example.log')}`, { cause: error });
  }
}

describe.skipIf(root === undefined)("the README's main example", () => {
  let files = '';
  beforeAll(() => {
    files = mkdtempSync(join(tmpdir(), 'roster-example-'));
    chmodSync(files, 0o755);
    cpSync(release!, files, { recursive: true });
    // The example's application needs Node.js, even where Roster does not.
    cpSync(process.execPath, join(files, 'node'));
    const npm = join(realpathSync(readOutput('command -v npm')), '../..');
    cpSync(npm, join(files, 'npm'), { recursive: true, verbatimSymlinks: true });
    writeFileSync(join(files, 'server.mjs'), readExampleApplication());
  });
  afterAll(() => rmSync(files, { recursive: true, force: true }));

  /** Boots a host with an address and a default route, on a link that leads nowhere. */
  async function startHost(): Promise<Shell> {
    const systemd = await BootedSystemd.boot(files, root);
    onTestFinished(() => systemd.stop());
    await expect
      .poll(() => systemd.run('systemctl is-system-running || true'), POLL_OPTIONS)
      .toMatch(/running|degraded/);
    await systemd.run(`ip link add eth0 type veth peer name peer0
      ip link set peer0 up && ip link set eth0 up
      ip address add 10.0.0.7/24 dev eth0 && ip route add default via 10.0.0.1
      ln -s ${FILES}/node /usr/local/bin/node`);
    return (script) => systemd.run(script);
  }

  /** Boots a host with npm, which installs from a copy of `cache`. */
  async function startNpmHost(cache: string): Promise<Shell> {
    cpSync(cache, join(files, basename(cache)), { recursive: true });
    const shell = await startHost();
    await shell(`ln -s ${FILES}/npm/bin/npm-cli.js /usr/local/bin/npm`);
    const env = {
      ...NPM_OFFLINE_ENV,
      HOME: '/root',
      npm_config_cache: `${FILES}/${basename(cache)}`,
      npm_config_prefix: '/usr/local',
      // The cache is keyed by URL.
      npm_config_registry: readOutput('npm config get registry'),
    };
    const assignments = Object.entries(env).map(([name, value]) => `${name}='${value}'`);
    return (script) => shell(`export ${assignments.join(' ')}\n${script}`);
  }

  it('runs from the Debian package', async () => {
    const shell = await startHost();
    await shell(`dpkg --install ${FILES}/${basename(resolveDebianPackagePath())}`);
    await runExample(shell);
  });

  it('runs from the tarball', async () => {
    const shell = await startHost();
    await shell(`tar -xzf ${FILES}/${TARBALL}.tar.gz -C /opt`);
    await runExample((script) => shell(`PATH=/opt/${TARBALL}:$PATH\n${script}`));
  });

  it('runs from the npm archive', async (context) => {
    const shell = await startNpmHost(requireDownload(context, 'imageCache'));
    await shell(`npm install --global ${FILES}/rosterd-${ROSTER_VERSION}.tgz`);
    await runExample(shell);
  });

  it('runs from a Git URL', async (context) => {
    const shell = await startNpmHost(requireDownload(context, 'buildCache'));
    await execute(
      'git',
      'clone',
      '--quiet',
      '--bare',
      '--depth=1',
      `file://${process.cwd()}`,
      join(files, 'roster.git'),
    );
    await shell(`mkdir /opt/shop && cd /opt/shop && npm init --yes && npm install git+file://${FILES}/roster.git`);
    await runExample((script) => shell(`PATH=/opt/shop/node_modules/.bin:$PATH\n${script}`));
  });

  it('runs from the container image', async (context) => {
    const { dockerd, docker: client, busybox } = requirePeers(context, 'dockerd', 'docker', 'busybox');
    const engine = await startDocker(dockerd, busybox, { isolated: true, flags: ['--storage-driver='] });
    onTestFinished(() => engine.stop());
    const docker = (...args: string[]) => execute(client, '--host', engine.host, ...args);
    const image = `roster:${ROSTER_VERSION}`;
    const archive = join(files, `roster-${ROSTER_VERSION}-image-${process.arch}.tar.gz`);
    expect(await docker('load', '--input', archive)).toContain(`Loaded image: ${image}`);
    await docker('run', '--detach', '--name=store', '--network=roster', '--read-only', '--cap-drop=ALL', image);
    await expect.poll(() => docker('exec', 'store', 'rosterctl', 'put', '/a', 'apple'), POLL_OPTIONS).toBe('OK\n');
    expect(await docker('inspect', '--format={{.Config.User}}', 'store')).toBe('10001:10001\n');

    // The image has no nginx or Node.js, so the other commands run its binary in a second container on the same network.
    await execute('tar', '-cf', join(files, 'root.tar'), '-C', root!, '.');
    await docker('import', join(files, 'root.tar'), 'debian');
    await docker('cp', 'store:/usr/bin/.', files);
    const flags = ['--name=host', '--network=container:store', `--volume=${files}:${FILES}:ro`];
    await docker('run', '--detach', ...flags, 'debian', '/bin/sleep', 'infinity');
    const shell: Shell = (script) => docker('exec', 'host', '/bin/sh', '-ec', `PATH=${FILES}:$PATH\n${script}`);
    await runExample(shell, { isServing: true });
  });
});
