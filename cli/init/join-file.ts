/** The settings of a service that enrolls with a join token. */
import { readJoinFile } from '../../client/credentials/credential-files.ts';
import { formatJoinToken } from '../../client/credentials/join-token.ts';
import { toEndpointUrl } from '../../server/programs/setup/addresses.ts';
import type { SettingsFile } from '../../server/programs/setup/settings-file.ts';

/** A join token makes these redundant, and the renderer's own settings would take precedence over it. */
const REPLACED_VARIABLES = [
  'ROSTER_TOKEN',
  ...'TOKEN_FILE USER PASSWORD PASSWORD_FILE AUTH_JWT_TOKEN CACERT CERT KEY'
    .split(' ')
    .map((name) => `ETCDCTL_${name}`),
  ...'NODE TOKEN_FILE USERNAME PASSWORD PASSWORD_FILE AUTH_TOKEN CLIENT_CA_KEYS CLIENT_CERT CLIENT_KEY'
    .split(' ')
    .map((name) => `CONFD_${name}`),
];

interface JoinValues {
  readonly 'join-file': string;
  readonly endpoints: readonly string[];
  readonly force: boolean;
}

/**
 * Returns the copy of the token that the caller must write. Each service gets its own, because they run as different
 * users, and their sandboxes hide the directories to which people copy files.
 */
export function setJoinFile(file: SettingsFile, path: string, values: JoinValues): { path: string; text: string } {
  const token = readJoinFile(values['join-file'])();
  const endpoints = values.endpoints.map((endpoint) => toEndpointUrl(endpoint, true));
  const removed = Object.fromEntries(REPLACED_VARIABLES.map((name) => [name, undefined]));
  file.set({ ...removed, ETCDCTL_JOIN_FILE: path, ETCDCTL_ENDPOINTS: endpoints.join(',') || undefined }, values);
  return { path, text: `${formatJoinToken(token)}\n` };
}
