/** Finds a proxy's program and its version. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { UsageError } from '../../../core/util/usage-error.ts';
import { runCommand } from '../../../lib/process/command.ts';
import { compareNames } from '../../../model/grouping.ts';
import type { ProxyName } from './settings.ts';
import type { ProxyBuild, ProxyDefinition } from './setup.ts';

/** Debian installs nginx and HAProxy here, which is only in root's PATH. */
const SYSTEM_DIRECTORIES = ['/usr/local/sbin', '/usr/sbin'];
const VERSION_TIMEOUT_MS = 30_000;

export function findProgram(name: ProxyName): string | undefined {
  const directories = [...(process.env.PATH ?? '').split(delimiter).filter(Boolean), ...SYSTEM_DIRECTORIES];
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path));
}

export function isAtLeast({ version }: Pick<ProxyBuild, 'version'>, minimum: string): boolean {
  return compareNames(version, minimum) >= 0;
}

/** Rejects with a UsageError if the proxy is too old. */
export async function detectBuild(name: ProxyName, { label, versions }: ProxyDefinition): Promise<ProxyBuild> {
  const program = findProgram(name) ?? name;
  const { ok, output } = await runCommand([program, versions.flag], VERSION_TIMEOUT_MS);
  const details = ok ? output : '';
  const build = { program, version: versions.pattern.exec(details)?.[1] ?? versions.assumed, details };
  if (isAtLeast(build, versions.minimum)) return build;
  throw new UsageError(`${label} ${build.version} is not supported; install ${versions.minimum} or later`);
}
