import { execFileSync } from 'node:child_process';

/** Runs GNU tar so that entries do not depend on the user, the umask or the file system. Honors SOURCE_DATE_EPOCH. */
export function runTar(args, { owner = 0, mode = 'u=rwX,go=rX,a-s' } = {}) {
  const epoch = process.env.SOURCE_DATE_EPOCH;
  const metadata = [`--owner=${owner}`, `--group=${owner}`, '--numeric-owner', `--mode=${mode}`];
  execFileSync('tar', ['--format=gnu', '--sort=name', ...metadata, ...(epoch ? [`--mtime=@${epoch}`] : []), ...args]);
}
