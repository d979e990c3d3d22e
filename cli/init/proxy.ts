/** `roster init renderer --proxy`: writes the settings with which the renderer serves the routes. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { UNVERIFIED_CA } from '../../confd/proxies/common/settings.ts';
import {
  checkProxyFlags,
  defineProxyFlags,
  parseRoutePolicy,
  ROUTE_FLAGS,
  readTcpPorts,
} from '../../confd/proxies/flags.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { toEnvVarName } from '../../lib/flags/environment.ts';
import type { FlagTable, ParsedFlags } from '../../lib/flags/table.ts';
import { flag, literal } from '../../lib/flags/values.ts';
import { isPortInUse } from '../../lib/net/listen.ts';
import { setupError } from '../../server/programs/setup/files.ts';
import {
  grantFileOwnership,
  isHiddenFromServices,
  SERVICES,
  type serviceFlags,
} from '../../server/programs/setup/services.ts';
import type { SettingsFile } from '../../server/programs/setup/settings-file.ts';
import { httpsFlags, planHttps } from './https.ts';
import { setUpKernel } from './kernel-settings.ts';
import { type ProxyPlan, planProxyFiles } from './proxy-files.ts';

const DEFAULT_CONF_DIR = '/etc/confd';

export const rendererFlags = {
  ...defineProxyFlags('write a resource with which this proxy serves the routes'),
  'write-template': flag(
    false,
    'also write a copy of the built-in template, to edit it or before a downgrade; upgrades do not change the copy',
  ),
  confdir: { ...literal('', `directory for conf.d/ and templates/ (default ${DEFAULT_CONF_DIR})`), takes: 'DIR' },
  ...ROUTE_FLAGS,
  ...httpsFlags,
} as const satisfies FlagTable;

type Flags = ParsedFlags<typeof rendererFlags & typeof serviceFlags>;

/**
 * Adds the routing settings to `file`, without saving it. Returns a function that changes the other files and returns the
 * lines to print.
 */
export async function planRouting(file: SettingsFile, flags: Flags): Promise<() => Promise<string[]>> {
  const { values, given } = flags;
  checkProxyFlags(values, given);
  if (values['write-template'] && values.proxy === '') throw new UsageError('--write-template requires --proxy');
  parseRoutePolicy(values);
  const certificates = values['certificate-dir'] && resolve(values['certificate-dir']);
  const notes = certificates === '' ? [] : checkCertificateDir(certificates, values.output === '');
  const ca = values['proxy-upstream-ca'];
  if (![UNVERIFIED_CA, ''].includes(ca) && !existsSync(ca)) throw setupError(`${resolve(ca)} does not exist`);
  const resolved = { ...values, confdir: resolve(values.confdir), 'certificate-dir': certificates };
  const names = (['confdir', ...Object.keys(ROUTE_FLAGS)] as (keyof typeof resolved)[]).filter((name) =>
    given.has(name),
  );
  if (values.output === '') await checkNewPorts(readTcpPorts(values), file);
  const probePort = Number(file.variables.CONFD_ROUTE_PROBE_PORT) || undefined;
  file.set(Object.fromEntries(names.map((name) => [toEnvVarName(name, 'CONFD'), String(resolved[name])])), values);
  const confDir = file.variables.CONFD_CONFDIR ?? DEFAULT_CONF_DIR;
  const applyHttps = await planHttps(file, confDir, flags);
  if (values.proxy === '') return async () => [...(await applyHttps()), ...notes];
  const usesAcme = file.variables.CONFD_ACME_EMAIL !== undefined;
  const plan = await planProxyFiles(values.proxy, confDir, flags, { probePort, usesAcme });
  notes.push(...setConfirmation(file, plan, flags));
  if (values['acme-email'] !== '' && !plan.settings.redirectsToHttps && !given.has('https-redirect'))
    notes.push('note: plain HTTP is still served; to redirect it to HTTPS, run again with --https-redirect');
  // HAProxy resets its connections to instances, which blocks no port, and keeps its listeners across a reload.
  const needsKernelSettings = values.output === '' && values.proxy !== 'haproxy';
  return async () => [
    ...(await applyHttps()),
    ...plan.apply(),
    ...(needsKernelSettings ? setUpKernel() : []),
    ...notes,
  ];
}

/** A port that the proxy cannot open would fail every reload. The proxy itself holds those that are already allowed. */
async function checkNewPorts(ports: readonly number[], { variables }: SettingsFile): Promise<void> {
  const allowed = (variables.CONFD_ALLOW_TCP_PORTS ?? '').split(',').map(Number);
  for (const port of ports) {
    if (!allowed.includes(port) && (await isPortInUse(port)))
      throw setupError(
        `--allow-tcp-ports: port ${port} is in use; stop the process that listens on it, or choose another`,
      );
  }
}

/** Returns notes to print. Certbot creates its directory only with the first certificate. */
function checkCertificateDir(directory: string, isPackaged: boolean): string[] {
  if (existsSync(directory)) {
    if (isPackaged) grantFileOwnership(SERVICES.renderer, [directory]);
    return [];
  }
  if (isPackaged && isHiddenFromServices(directory))
    throw setupError(`${SERVICES.renderer.unit} cannot read ${directory}; choose a directory under /etc`);
  return [`note: ${directory} does not exist yet; the renderer uses its certificates once it does`];
}

/** These let rosterctl confirm that the routes are served. Returns notes to print. */
function setConfirmation(file: SettingsFile, { settings, kept }: ProxyPlan, { values, given }: Flags): string[] {
  file.setDefault('CONFD_PUBLISH', 'state');
  const [probePort, httpPort] = [file.variables.CONFD_ROUTE_PROBE_PORT, `${settings.httpPort}`];
  if (probePort === '0' || probePort === httpPort || given.has('route-probe-port')) return [];
  if (kept !== undefined && probePort !== undefined && probePort !== `${kept.httpPort}`)
    return [`note: routes are still confirmed on port ${probePort}, not ${httpPort}; see --route-probe-port`];
  // The probe port follows the HTTP port. Requiring --force for that would reset the resource's paths and commands.
  file.set({ CONFD_ROUTE_PROBE_PORT: httpPort }, { ...values, force: values.force || kept !== undefined });
  return [];
}
