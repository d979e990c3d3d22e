/** `roster init renderer --proxy`: writes the settings with which the renderer serves the routes. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { UNVERIFIED_CA } from '../../../confd/proxies/common/settings.ts';
import { checkProxyFlags, defineProxyFlags, parseRoutePolicy, ROUTE_FLAGS } from '../../../confd/proxies/flags.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import { toEnvVarName } from '../../../lib/flags/environment.ts';
import type { FlagTable, ParsedFlags } from '../../../lib/flags/table.ts';
import { flag, literal } from '../../../lib/flags/values.ts';
import { setupError } from '../setup/files.ts';
import { grantFileOwnership, SERVICES, type serviceFlags } from '../setup/services.ts';
import type { SettingsFile } from '../setup/settings-file.ts';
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
} as const satisfies FlagTable;

type Flags = ParsedFlags<typeof rendererFlags & typeof serviceFlags>;

/** Adds the routing settings to `file`, without saving it. With `--proxy`, returns the changes to the proxy's files. */
export async function planRouting(file: SettingsFile, flags: Flags): Promise<ProxyPlan | undefined> {
  const { values, given } = flags;
  checkProxyFlags(values, given);
  if (values['write-template'] && values.proxy === '') throw new UsageError('--write-template requires --proxy');
  parseRoutePolicy(values);
  const certificates = values['certificate-dir'] && resolve(values['certificate-dir']);
  if (certificates !== '' && !existsSync(certificates)) throw setupError(`${certificates} does not exist`);
  if (certificates !== '' && values.output === '') grantFileOwnership(SERVICES.renderer, [certificates]);
  const ca = values['proxy-upstream-ca'];
  if (![UNVERIFIED_CA, ''].includes(ca) && !existsSync(ca)) throw setupError(`${resolve(ca)} does not exist`);
  const resolved = { ...values, confdir: resolve(values.confdir), 'certificate-dir': certificates };
  const names = (['confdir', ...Object.keys(ROUTE_FLAGS)] as (keyof typeof resolved)[]).filter((name) =>
    given.has(name),
  );
  const probePort = Number(file.variables.CONFD_ROUTE_PROBE_PORT) || undefined;
  file.set(Object.fromEntries(names.map((name) => [toEnvVarName(name, 'CONFD'), String(resolved[name])])), values);
  if (values.proxy === '') return undefined;
  const plan = await planProxyFiles(values.proxy, file.variables.CONFD_CONFDIR ?? DEFAULT_CONF_DIR, flags, probePort);
  const notes = setConfirmation(file, plan, flags);
  return { ...plan, apply: () => [...plan.apply(), ...notes] };
}

/** These let rosterctl confirm that the routes are served. Returns notes to print. */
function setConfirmation(file: SettingsFile, { settings, kept }: ProxyPlan, { values, given }: Flags): string[] {
  file.setDefault('CONFD_PUBLISH', 'state');
  const [probePort, httpPort] = [file.variables.CONFD_ROUTE_PROBE_PORT, `${settings.httpPort}`];
  if (probePort === '0' || probePort === httpPort || given.has('route-probe-port')) return [];
  if (kept !== undefined && probePort !== undefined && probePort !== `${kept.httpPort}`)
    return [`note: routes are still confirmed on port ${probePort}, not ${httpPort}; see --route-probe-port`];
  // The probe port follows the HTTP port. Requiring --force for that would reset the other settings.
  file.set({ CONFD_ROUTE_PROBE_PORT: httpPort }, { ...values, force: values.force || kept !== undefined });
  return [];
}
