/**
 * A substitute for the official Node.js image, for engines without registry access. Built from this host's
 * installation.
 */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { RunningDocker } from '../support/docker.ts';
import { listLibraries } from './libraries.ts';

const run = promisify(execFile);
const APPLETS = ['sh', 'env', 'mkdir', 'chown', 'ls', 'cat', 'rm', 'sed', 'uname', 'dirname', 'basename'];
const BUFFER_BYTES_MAX = 1 << 30;

/** Imports an image named `name` that contains Node.js, npm, and a copy of the npm cache at `cache`. */
export async function importNodeImage(
  docker: RunningDocker,
  name: string,
  cache: string,
  busybox: string,
): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-image-'));
  try {
    const root = join(directory, 'root');
    await buildRootFileSystem(root, cache, busybox);
    const [repository, tag] = name.split(':') as [string, string];
    const { stdout } = await run('tar', ['-C', root, '-c', '.'], { encoding: 'buffer', maxBuffer: BUFFER_BYTES_MAX });
    await docker.api('POST', `/images/create?fromSrc=-&repo=${repository}&tag=${tag}`, stdout);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Builds a root file system with Node.js and its libraries, a shell, and npm with all of the tarball's dependencies
 * cached.
 */
async function buildRootFileSystem(root: string, cache: string, busybox: string): Promise<void> {
  for (const path of ['bin', 'usr/bin', 'usr/local/bin', 'usr/local/lib/node_modules', 'etc', 'root', 'tmp', 'var/lib'])
    await mkdir(join(root, path), { recursive: true });
  await cp(busybox, join(root, 'bin/busybox'));
  for (const applet of APPLETS) await symlink('busybox', join(root, 'bin', applet));
  await symlink('/bin/env', join(root, 'usr/bin/env'));
  await writeFile(join(root, 'etc/passwd'), 'root:x:0:0:root:/root:/bin/sh\n');

  const node = process.execPath;
  for (const path of listLibraries(node)) {
    await mkdir(join(root, dirname(path)), { recursive: true });
    await cp(await realpath(path), join(root, path));
  }
  await cp(node, join(root, 'usr/local/bin/node'));
  const { stdout: command } = await run('sh', ['-c', 'command -v npm']);
  const npm = dirname(dirname(await realpath(command.trim())));
  await cp(npm, join(root, 'usr/local/lib/node_modules/npm'), { recursive: true });
  await symlink('../lib/node_modules/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'));

  const { stdout: registry } = await run('npm', ['config', 'get', 'registry']);
  await cp(cache, join(root, 'root/cache'), { recursive: true });
  await writeFile(join(root, 'root/.npmrc'), `cache=/root/cache\noffline=true\nregistry=${registry}`);
}
