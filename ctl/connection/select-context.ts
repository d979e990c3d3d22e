/** Decides which saved context a command uses, and combines it with the command's own flags. */

import type { TlsSettings } from '../../client/flags/connection.ts';
import type { TlsOptions } from '../../client/transport/tls.ts';
import { CommandError, type ContextRequest, Exit, type Io } from '../context/context.ts';
import { getContext, readContextFile, type SavedContext } from './context-file.ts';
import { loadTlsOptions } from './credentials.ts';

export const CONTEXT_FLAG_HELP = 'saved context to use instead of the current one; see rosterctl login';

/** Explicit endpoints disable contexts, so that a saved token never goes to another cluster. */
export function selectContext(
  env: Io['env'],
  { name, isFlag, hasEndpoints }: ContextRequest,
): SavedContext | undefined {
  if (hasEndpoints) {
    if (!isFlag || !name) return undefined;
    const error = new CommandError('--context cannot be combined with explicit endpoints', Exit.BAD_ARGUMENTS);
    error.hint = 'remove --endpoints and --discovery-srv, and unset their ETCDCTL_ variables';
    throw error;
  }
  // An unset shell variable, as in --context "$CLUSTER", must not select the current context.
  if (isFlag && !name) throw new CommandError('--context cannot be empty', Exit.BAD_ARGUMENTS);
  const file = readContextFile(env);
  const selected = name || file.current;
  return selected ? getContext(file, selected) : undefined;
}

/** The flags override the context's CA and its client certificate separately. */
export function loadContextTls(saved: SavedContext, flags: TlsSettings = {}): TlsOptions | undefined {
  const { cert, key } = flags.cert || flags.key ? flags : saved;
  const insecureSkipTlsVerify = flags.insecureSkipTlsVerify || saved.insecureSkipTlsVerify;
  const { cacert } = flags;
  const tls = loadTlsOptions({ endpoints: saved.endpoints, cacert, cert, key, insecureSkipTlsVerify });
  const { ca } = saved;
  if (cacert || ca === undefined) return tls;
  const reload = tls?.reload;
  return { ...tls, ca, ...(reload && { reload: () => ({ ...reload(), ca }) }) };
}
