/** `roster init renderer --proxy`: writes the resource and the template that serve the routes. */
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { checkProxyFlags, defineProxyFlags, parseRoutePolicy, ROUTE_FLAGS } from '../../../confd/proxies/flags.ts';
import { hasIpv6, listSetupFiles, setUpProxy } from '../../../confd/proxies/proxies.ts';
import { HEADER } from '../../../confd/proxies/setup.ts';
import { toEnvVarName } from '../../../lib/flags/environment.ts';
import type { FlagTable, ParsedFlags } from '../../../lib/flags/table.ts';
import { literal } from '../../../lib/flags/values.ts';
import { fileError, readAndParseFile, setupError } from '../setup/files.ts';
import { grantFileOwnership, SERVICES, type serviceFlags } from '../setup/services.ts';
import type { SettingsFile } from '../setup/settings-file.ts';

const DEFAULT_CONF_DIR = '/etc/confd';
const NGINX_DEFAULT_SITE = '/etc/nginx/sites-enabled/default';

export const rendererFlags = {
  ...defineProxyFlags('write a resource and a template with which this proxy serves the routes'),
  confdir: { ...literal('', `directory for conf.d/ and templates/ (default ${DEFAULT_CONF_DIR})`), takes: 'DIR' },
  ...ROUTE_FLAGS,
} as const satisfies FlagTable;

type Flags = ParsedFlags<typeof rendererFlags & typeof serviceFlags>;

/** Adds the routing settings to `file`, without saving it. */
export function setRoutingVariables(file: SettingsFile, { values, given }: Flags): void {
  checkProxyFlags(values, given);
  parseRoutePolicy(values);
  const certificates = values['certificate-dir'] && resolve(values['certificate-dir']);
  if (certificates !== '' && !existsSync(certificates)) throw setupError(`${certificates} does not exist`);
  if (certificates !== '' && values.output === '') grantFileOwnership(SERVICES.renderer, [certificates]);
  const resolved = { ...values, confdir: resolve(values.confdir), 'certificate-dir': certificates };
  const names = (['confdir', ...Object.keys(ROUTE_FLAGS)] as (keyof typeof resolved)[]).filter((name) =>
    given.has(name),
  );
  file.set(Object.fromEntries(names.map((name) => [toEnvVarName(name, 'CONFD'), String(resolved[name])])), values);
  if (values.proxy === '') return;
  // These let rosterctl confirm that the routes are served.
  file.setDefault('CONFD_PUBLISH', 'state');
  const isOff = file.variables.CONFD_ROUTE_PROBE_PORT === '0';
  if (!isOff && !given.has('route-probe-port'))
    file.set({ CONFD_ROUTE_PROBE_PORT: `${values['proxy-http-port']}` }, values);
}

/** Returns the lines to print. Writes nothing if a file is in the way and --force is not set. */
export function writeProxyFiles(file: SettingsFile, { values }: Flags): string[] {
  const { proxy, force } = values;
  if (proxy === '') return [];
  const confDir = file.variables.CONFD_CONFDIR ?? DEFAULT_CONF_DIR;
  const setup = setUpProxy(proxy, {
    httpPort: values['proxy-http-port'],
    httpsPort: values['proxy-https-port'],
    hasIpv6: hasIpv6(),
  });
  const { dest } = setup;
  if (values.output === '' && !existsSync(dirname(dest))) {
    throw setupError(`${dirname(dest)} does not exist; install ${proxy} first`);
  }
  const read = (path: string): string | undefined => (existsSync(path) ? readAndParseFile(path, String) : undefined);
  const changed = listSetupFiles(setup, confDir).filter(([path, text]) => read(path) !== text);
  const replaced = changed.map(([path]) => path).filter((path) => existsSync(path));
  // With unchanged files, an earlier run has already taken over the destination.
  if (changed.length > 0 && read(dest)?.startsWith(HEADER) === false) replaced.push(dest);
  if (replaced.length > 0 && !force) {
    throw setupError(`use --force to replace these files; copies are kept in ${confDir}:\n  ${replaced.join('\n  ')}`);
  }
  return [
    ...replaced.map((path) => `saved ${path} as ${backUp(path, confDir)}`),
    ...changed.map(([path, text]) => `wrote ${write(path, text)}`),
    ...(proxy === 'nginx' && existsSync(NGINX_DEFAULT_SITE)
      ? [`note: ${NGINX_DEFAULT_SITE} answers for hosts without a route`]
      : []),
  ];
}

/** Never replaces an earlier copy. */
function backUp(path: string, confDir: string): string {
  const base = join(confDir, `${basename(path)}.orig`);
  let copy = base;
  for (let number = 2; existsSync(copy); number++) copy = `${base}.${number}`;
  try {
    mkdirSync(confDir, { recursive: true });
    copyFileSync(path, copy);
  } catch (error) {
    throw fileError('write', copy, error);
  }
  return copy;
}

function write(path: string, text: string): string {
  try {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  } catch (error) {
    throw fileError('write', path, error);
  }
  return path;
}
