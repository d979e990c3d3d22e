/** `roster init agent --api`: adds the API to the packaged agent's flags. */
import { UsageError } from '../../core/util/usage-error.ts';
import { parseListenAddress } from '../../lib/http/address.ts';
import type { SettingsFile } from '../../server/programs/setup/settings-file.ts';

const CREDENTIAL_VARIABLES = ['ETCDCTL_JOIN_FILE', 'ETCDCTL_TOKEN_FILE', 'ETCDCTL_USER', 'ROSTER_TOKEN'];
/** `--api-require-token` would also apply to these listeners, whose clients may have no tokens. */
const LISTENER_FLAG = /^--(?:api|listen)(?:=|$)/;

/** @throws UsageError if the address is invalid */
export function addApi(file: SettingsFile, text: string): void {
  const address = /\s/.test(text) ? undefined : parseListenAddress(text);
  if (address === undefined) throw new UsageError('--api: expected a port, host:port or a Unix socket path');
  const { variables } = file;
  const flags = (variables.REGISTRATOR_FLAGS ?? '').split(/\s+/).filter(Boolean);
  if (flags.some((word, at) => word === `--api=${text}` || (word === '--api' && flags[at + 1] === text))) return;
  const needsToken =
    !('path' in address) &&
    CREDENTIAL_VARIABLES.some((name) => variables[name]) &&
    !flags.includes('--api-require-token');
  if (needsToken && flags.some((word) => LISTENER_FLAG.test(word))) {
    throw new UsageError(
      `--api: a new API requires tokens, which would lock out the clients of the agent's other listeners; edit REGISTRATOR_FLAGS in ${file.path} instead`,
    );
  }
  const added = ['--api', text, ...(needsToken ? ['--api-require-token'] : [])];
  file.set({ REGISTRATOR_FLAGS: [...flags, ...added].join(' ') }, { force: true });
}
