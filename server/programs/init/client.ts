/** `roster init agent|renderer|backup`: connects a packaged service to a cluster. */
import { resolve } from 'node:path';
import { UsageError } from '../../../core/util/usage-error.ts';
import { type FlagTable, parseFlags } from '../../../lib/flags/table.ts';
import { flag, list } from '../../../lib/flags/values.ts';
import { toEndpointUrl } from '../setup/addresses.ts';
import { checkBundle, resolveBundleFiles } from '../setup/bundle.ts';
import { grantFileOwnership, SERVICES, serviceFlags } from '../setup/services.ts';
import { SettingsFile } from '../setup/settings-file.ts';

const SERVICES_DIR = '/etc/roster/services.d';

export const clientFlags = {
  endpoints: list('addresses or URLs of the members'),
  'no-docker': flag(false, `make the agent register only the services in ${SERVICES_DIR}`),
} as const satisfies FlagTable;

export async function initClient(role: 'agent' | 'renderer' | 'backup', args: readonly string[]): Promise<string> {
  const { values } = parseFlags({ ...clientFlags, ...serviceFlags }, args, {});
  if (values.endpoints.length === 0) throw new UsageError(`roster init ${role} requires --endpoints`);
  if (values['no-docker'] && role !== 'agent') throw new UsageError('--no-docker applies only to roster init agent');
  const tls = values.tls === '' ? undefined : resolveBundleFiles(values.tls);
  const endpoints = values.endpoints.map((endpoint) => toEndpointUrl(endpoint, tls !== undefined)).join(',');
  if (tls !== undefined) checkBundle(values.tls, 'client');
  const service = SERVICES[role];
  const file = new SettingsFile(resolve(values.output || service.settings));
  if (tls === undefined) file.rejectTlsRemoval();
  const wasConfigured = Object.keys(file.variables).some((name) => /^(?:ETCDCTL_ENDPOINTS|CONFD_NODE)$/.test(name));
  file.set(
    {
      ETCDCTL_ENDPOINTS: endpoints,
      ETCDCTL_CACERT: tls?.ca,
      ETCDCTL_CERT: tls?.cert,
      ETCDCTL_KEY: tls?.key,
      // These would take precedence in the renderer.
      CONFD_NODE: undefined,
      CONFD_CLIENT_CA_KEYS: undefined,
      CONFD_CLIENT_CERT: undefined,
      CONFD_CLIENT_KEY: undefined,
    },
    values,
  );
  if (role === 'agent') setSources(file, values['no-docker']);
  const isPackaged = values.output === '';
  if (isPackaged) grantFileOwnership(service, Object.values(tls ?? {}));
  await file.save();
  const start = `systemctl ${wasConfigured ? 'restart' : 'enable --now'} ${service.unit}`;
  return `wrote ${file.path}\n${isPackaged ? `\nTo apply the settings:\n  ${start}\n` : ''}`;
}

function setSources(file: SettingsFile, noDocker: boolean): void {
  const flags = file.variables.REGISTRATOR_FLAGS ?? `--files ${SERVICES_DIR}`;
  const isMissing = noDocker && !flags.split(/\s+/).includes('--no-docker');
  file.set({ REGISTRATOR_FLAGS: isMissing ? `--no-docker ${flags}` : flags }, { force: true });
}
