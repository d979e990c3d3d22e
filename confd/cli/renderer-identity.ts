/** Keeps the node records and saved state of the renderers on one host apart. */
import { createHash } from 'node:crypto';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Environment } from '../../lib/flags/environment.ts';
import type { ProxyChoice } from '../proxies/standalone.ts';
import type { TemplateFlag } from '../resources/template-flag.ts';

interface Definitions {
  readonly confDir: string | undefined;
  readonly templates: readonly TemplateFlag[];
  readonly proxy: ProxyChoice | undefined;
}

/** Stable across restarts. Two renderers never share a destination, whereas they may share a template. */
export function formatIdentity({ confDir, templates, proxy }: Definitions): string {
  const dests = templates.map(({ dest }) => dest).sort();
  const main = proxy === undefined ? confDir && resolve(confDir) : `${proxy.name}:${proxy.httpPort}`;
  return [...(main === undefined ? [] : [main]), ...dests].join('\0');
}

/** A short form for keys. */
export const hashIdentity = (identity: string): string =>
  createHash('sha256').update(identity).digest('hex').slice(0, 8);

/** `given` is the value of --state-dir. */
export function chooseBaseStateDir(given: string, confDir: string | undefined, environment: Environment): string {
  return given || (confDir === undefined ? findUserStateDir(environment) : `${confDir}/.state`);
}

/** With --template or --proxy, each renderer gets its own subdirectory. */
export function chooseStateDir(given: string, definitions: Definitions, environment: Environment): string {
  const { confDir, templates, proxy } = definitions;
  const base = chooseBaseStateDir(given, confDir, environment);
  if (templates.length === 0 && proxy === undefined) return base;
  return join(base, createHash('sha256').update(formatIdentity(definitions)).digest('hex').slice(0, 16));
}

function findUserStateDir({ STATE_DIRECTORY, XDG_STATE_HOME, HOME }: Environment): string {
  // systemd sets STATE_DIRECTORY to a colon-separated list.
  if (STATE_DIRECTORY) return STATE_DIRECTORY.split(':')[0]!;
  return join(XDG_STATE_HOME || join(HOME || findHomeDir(), '.local/state'), 'roster/confd');
}

/** A container's user may have no entry in /etc/passwd. Container runtimes then use the root directory too. */
function findHomeDir(): string {
  try {
    return homedir();
  } catch {
    return '/';
  }
}
