/** `roster init agent|renderer|backup`: connects a packaged service to a cluster. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { readTlsFiles, readTokenFile } from '../../client/credentials/credential-files.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { type FlagTable, type FlagValues, parseFlags } from '../../lib/flags/table.ts';
import { flag, list, literal } from '../../lib/flags/values.ts';
import { checkPem } from '../../lib/tls/pem.ts';
import { toEndpointUrl } from '../../server/programs/setup/addresses.ts';
import { checkBundle, resolveBundleFiles } from '../../server/programs/setup/bundle.ts';
import { writePrivateFile } from '../../server/programs/setup/files.ts';
import {
  grantFileOwnership,
  SERVICES,
  serviceFlags,
  startService,
  systemctl,
} from '../../server/programs/setup/services.ts';
import { SettingsFile } from '../../server/programs/setup/settings-file.ts';
import { addApi } from './agent-api.ts';
import { setJoinFile } from './join-file.ts';
import { planRouting, rendererFlags } from './proxy.ts';

const SERVICES_DIR = '/etc/roster/services.d';
const CONFIGURED_VARIABLE = /^(?:ETCDCTL_ENDPOINTS|ETCDCTL_JOIN_FILE|CONFD_NODE|CONFD_PUBLISH)$/;

export const clientFlags = {
  endpoints: list('addresses or URLs of the members'),
  'join-file': literal(
    '',
    'file that contains a join token, which supplies the endpoints; the service gets a private copy',
  ),
  'token-file': literal('', "file that contains the service's API token; the settings refer to this file"),
  cacert: literal('', 'CA certificates for verifying the members, to use TLS without --tls'),
  'no-docker': flag(false, `make the agent register only the services in ${SERVICES_DIR}`),
  api: literal(
    '',
    "serve the agent's API on this port, host:port or socket path; over TCP, it requires tokens if the agent has a credential",
  ),
  now: flag(false, 'also enable the service, and start or restart it'),
} as const satisfies FlagTable;

type ClientValues = FlagValues<typeof clientFlags & typeof serviceFlags>;

export async function initClient(role: 'agent' | 'renderer' | 'backup', args: readonly string[]): Promise<string> {
  const flags = parseFlags({ ...clientFlags, ...rendererFlags, ...serviceFlags }, args, {});
  const { values, given } = flags;
  const rendererFlag = Object.keys(rendererFlags).find((name) => given.has(name));
  if (rendererFlag !== undefined && role !== 'renderer') {
    throw new UsageError(`--${rendererFlag} applies only to roster init renderer`);
  }
  const isJoining = given.has('join-file');
  if (isJoining && (values.tls || values.cacert || values['token-file'])) {
    throw new UsageError('--join-file cannot be combined with --tls, --cacert or --token-file');
  }
  // Routing can be added to a renderer that is already connected, or that uses the local member.
  if (
    !isJoining &&
    values.endpoints.length === 0 &&
    (rendererFlag === undefined || values.tls || values.cacert || values['token-file'])
  ) {
    throw new UsageError(`roster init ${role} requires --endpoints or --join-file`);
  }
  if (values.now && values.output !== '') throw new UsageError('--now cannot be combined with --output');
  const agentFlag = ['no-docker', 'api'].find((name) => given.has(name));
  if (agentFlag !== undefined && role !== 'agent')
    throw new UsageError(`--${agentFlag} applies only to roster init agent`);
  const service = SERVICES[role];
  const file = new SettingsFile(resolve(values.output || service.settings));
  const wasConfigured = Object.keys(file.variables).some((name) => CONFIGURED_VARIABLE.test(name));
  const isPackaged = values.output === '';
  const joinCopy = isJoining
    ? setJoinFile(file, isPackaged ? `/etc/roster/${role}.join` : `${file.path}.join`, values)
    : undefined;
  const credentialFiles = !isJoining && values.endpoints.length > 0 ? setConnection(file, values) : [];
  if (role === 'agent') setSources(file, values['no-docker']);
  if (given.has('api')) addApi(file, values.api);
  const applyRouting = role === 'renderer' ? await planRouting(file, flags) : undefined;
  if (joinCopy !== undefined) await writePrivateFile(joinCopy.path, joinCopy.text);
  if (isPackaged) grantFileOwnership(service, joinCopy === undefined ? credentialFiles : [joinCopy.path]);
  const lines = [...(joinCopy === undefined ? [] : [`wrote ${joinCopy.path}`]), ...((await applyRouting?.()) ?? [])];
  await file.save();
  const written = [`wrote ${file.path}`, ...lines].map((line) => `${line}\n`).join('');
  // The join token may expire before the timer fires.
  const firstRun = isJoining && role === 'backup' ? ['start', '--no-block', 'roster-backup.service'] : undefined;
  if (values.now) {
    const started = startService(service);
    if (firstRun !== undefined) systemctl(...firstRun);
    return `${written}${started}`;
  }
  const start = `systemctl ${wasConfigured ? 'restart' : 'enable --now'} ${service.unit}`;
  const commands = firstRun === undefined ? start : `${start}\n  systemctl ${firstRun.join(' ')}`;
  return `${written}${isPackaged ? `\nTo apply the settings:\n  ${commands}\n` : ''}`;
}

/** Returns the files that the service must be able to read. */
function setConnection(file: SettingsFile, values: ClientValues): string[] {
  const tls = resolveTlsFiles(values);
  const usesTls = tls !== undefined || file.variables.ETCDCTL_JOIN_FILE !== undefined;
  const endpoints = values.endpoints.map((endpoint) => toEndpointUrl(endpoint, usesTls)).join(',');
  if (tls === undefined) file.rejectTlsRemoval();
  if (values.tls !== '') checkBundle(values.tls, 'client');
  const tokenFile = values['token-file'] === '' ? undefined : resolveTokenFile(values['token-file']);
  if (tokenFile !== undefined) file.set({ ETCDCTL_TOKEN_FILE: tokenFile, ROSTER_TOKEN: undefined }, values);
  file.set(
    {
      ETCDCTL_ENDPOINTS: endpoints,
      // New endpoints alone keep a host enrolled.
      ...((tls ?? tokenFile) !== undefined && { ETCDCTL_JOIN_FILE: undefined }),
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
  return [...Object.values(tls ?? {}), ...(tokenFile === undefined ? [] : [tokenFile])];
}

function resolveTlsFiles({ tls, cacert }: ClientValues): { ca: string; cert?: string; key?: string } | undefined {
  if (tls !== '' && cacert !== '') throw new UsageError('--cacert cannot be combined with --tls');
  if (tls !== '') return resolveBundleFiles(tls);
  if (cacert === '') return undefined;
  checkPem(readTlsFiles({ ca: cacert }));
  return { ca: resolve(cacert) };
}

function resolveTokenFile(path: string): string {
  readTokenFile(path);
  if (!statSync(path).isFile())
    throw new UsageError('--token-file must be a regular file, because the service rereads it');
  return resolve(path);
}

function setSources(file: SettingsFile, noDocker: boolean): void {
  const flags = file.variables.REGISTRATOR_FLAGS ?? `--files ${SERVICES_DIR}`;
  const isMissing = noDocker && !flags.split(/\s+/).includes('--no-docker');
  file.set({ REGISTRATOR_FLAGS: isMissing ? `--no-docker ${flags}` : flags }, { force: true });
}
