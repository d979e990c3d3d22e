/**
 * Runs a site in its own PID, mount and network namespaces, with its files on a private tmpfs. When the site's init
 * process exits, the kernel removes all of its processes, interfaces and files.
 */
import { execFile, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { SystemName } from './discovery.ts';
import type { Result } from './measure.ts';

const SITE_MAIN = fileURLToPath(new URL('site-main.js', import.meta.url));
const NAMESPACES = ['--net', '--mount', '--propagation', 'private', '--pid', '--fork', '--mount-proc', '--kill-child'];
const MOUNT_AND_RUN = ['sh', '-c', 'mount -t tmpfs -o mode=755 tmpfs /run && exec "$@"', 'sh'];
/** Added to the outage duration. Covers the startup and recovery timeouts. */
const SITE_TIMEOUT_MS = 360_000;
/** A minimal environment, so that variables such as ETCDCTL_ENDPOINTS do not leak into the site. */
const env = { PATH: `${process.env.PATH}:/usr/sbin:/sbin` };

export interface Job {
  readonly scenario: string;
  readonly system: SystemName;
  readonly outageMs: number;
  readonly consulProgram: string;
  readonly logDirectory?: string | undefined;
}

/** Describes why sites cannot run on this host, or returns undefined if they can. */
export function findUnmetRequirement(programs: readonly string[]): string | undefined {
  const isMissing = (program: string): boolean =>
    spawnSync('sh', ['-c', 'command -v "$1"', 'sh', program], { env }).status !== 0;
  const missing = ['unshare', 'nsenter', 'ip', 'nginx', 'haproxy', ...programs].filter(isMissing);
  if (missing.length > 0) return `cannot find ${missing.join(', ')}; install what is missing or add it to PATH`;
  const { status } = spawnSync('unshare', [...NAMESPACES, ...MOUNT_AND_RUN, 'true'], { env });
  return status === 0 ? undefined : 'cannot create namespaces; run as root on Linux';
}

export function runInSandbox(job: Job): Promise<Result> {
  const args = [...NAMESPACES, ...MOUNT_AND_RUN, process.execPath, SITE_MAIN, JSON.stringify(job)];
  const options = { env, timeout: job.outageMs + SITE_TIMEOUT_MS, killSignal: 'SIGKILL' } as const;
  return new Promise((resolve, reject) => {
    execFile('unshare', args, options, (error, stdout, stderr) => {
      if (error === null) resolve(JSON.parse(stdout) as Result);
      else reject(new Error(error.killed ? 'the site timed out' : stderr.trim() || error.message));
    });
  });
}
