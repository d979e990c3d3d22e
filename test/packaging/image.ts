/**
 * A substitute for the official Debian image, for engines without registry access. Contains a shell and this host's
 * libraries.
 */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { RunningDocker } from '../support/docker.ts';
import { listLibraries } from './libraries.ts';

const run = promisify(execFile);
const APPLETS = ['sh', 'mkdir', 'chown', 'ls', 'ln', 'cp', 'grep', 'dirname', 'hostname', 'httpd', 'sleep'];
const BUFFER_BYTES_MAX = 1 << 30;

/** Imports an image named `name` that contains the libraries required by `executable`, and optionally the program. */
export async function importBaseImage(
  docker: RunningDocker,
  name: string,
  executable: string,
  busybox: string,
  { includesExecutable = false } = {},
): Promise<void> {
  const root = await mkdtemp(join(tmpdir(), 'roster-image-'));
  try {
    for (const path of ['bin', 'usr/bin', 'var/lib', 'tmp']) await mkdir(join(root, path), { recursive: true });
    await cp(busybox, join(root, 'bin/busybox'));
    for (const applet of APPLETS) await symlink('busybox', join(root, 'bin', applet));
    if (includesExecutable) await cp(executable, join(root, 'usr/bin', basename(executable)));
    for (const path of listLibraries(executable)) {
      await mkdir(join(root, dirname(path)), { recursive: true });
      await cp(await realpath(path), join(root, path));
    }
    const [repository, tag] = name.split(':') as [string, string];
    const { stdout } = await run('tar', ['-C', root, '-c', '.'], { encoding: 'buffer', maxBuffer: BUFFER_BYTES_MAX });
    await docker.api('POST', `/images/create?fromSrc=-&repo=${repository}&tag=${tag}`, stdout);
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}
