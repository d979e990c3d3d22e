/** Global flags for the v2 commands, and the corresponding etcdctl environment variables. */

import { type Command, Option } from 'commander';
import { readTlsFiles } from '../../../client/credentials/credential-files.ts';
import { formatDefaultAuthor } from '../../../client/etcd/author-name.ts';
import { resolveTokenSettings, TOKEN_FILE_HELP } from '../../../client/flags/connection.ts';
import { buildAuthorshipHeaders } from '../../../client/options/authorship.ts';
import { resolveSecret } from '../../../client/transport/login.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import type { Pem } from '../../../lib/tls/pem.ts';
import { readCredentials, readUserAndPassword } from '../../connection/credentials.ts';
import { CONTEXT_FLAG_HELP, loadContextTls, selectContext } from '../../connection/select-context.ts';
import { discoverEndpoints } from '../../connection/srv-discovery.ts';
import type { Context, Io } from '../../context/context.ts';
import { expectText } from '../../input/raw-input.ts';
import { V2Client, type V2Settings } from './client.ts';
import { setStore } from './current-store.ts';
import { badArgumentsError } from './exit.ts';

const DEFAULT_ENDPOINTS = 'http://127.0.0.1:2379,http://127.0.0.1:4001';

interface Flags {
  debug?: boolean;
  sync: boolean;
  output: string;
  discoverySrv?: string;
  insecureDiscovery?: boolean;
  peers?: string;
  endpoint?: string;
  endpoints?: string;
  certFile?: string;
  keyFile?: string;
  caFile?: string;
  context?: string;
  username?: string;
  tokenFile?: string;
  timeout: string;
  totalTimeout: string;
  author?: string;
  message?: string;
}

/** Maps each flag to its environment variable. */
export const FLAG_ENV_VARS: Readonly<Record<string, string>> = {
  peers: 'ETCDCTL_PEERS',
  endpoint: 'ETCDCTL_ENDPOINT',
  endpoints: 'ETCDCTL_ENDPOINTS',
  context: 'ETCDCTL_CONTEXT',
  certFile: 'ETCDCTL_CERT_FILE',
  keyFile: 'ETCDCTL_KEY_FILE',
  caFile: 'ETCDCTL_CA_FILE',
  username: 'ETCDCTL_USERNAME',
  tokenFile: 'ETCDCTL_TOKEN_FILE',
  discoverySrv: 'ETCDCTL_DISCOVERY_SRV',
  author: 'ETCDCTL_AUTHOR',
  message: 'ETCDCTL_MESSAGE',
};

export function addV2GlobalFlags(program: Command, context: Context): void {
  program
    .option('--debug', 'output cURL commands which can be used to reproduce the request')
    .option('--no-sync', "don't synchronize cluster information before sending request")
    .option('-o, --output <format>', 'output response in the given format (simple, extended or json)', 'simple')
    .option('-D, --discovery-srv <domain>', 'domain to query for SRV records that list the endpoints')
    .option('--insecure-discovery', 'accept SRV records for non-TLS endpoints')
    .addOption(new Option('-C, --peers <list>', 'alias for --endpoints').hideHelp())
    .addOption(new Option('--endpoint <list>', 'alias for --endpoints').hideHelp())
    .option('--endpoints <list>', `comma-separated member addresses (default: ${DEFAULT_ENDPOINTS})`)
    .option('--context <name>', CONTEXT_FLAG_HELP)
    .option('--cert-file <file>', 'TLS client certificate file')
    .option('--key-file <file>', 'private key file for --cert-file')
    .option('--ca-file <file>', 'CA bundle used to verify the server certificate')
    .option('--token-file <file>', TOKEN_FILE_HELP)
    .option('-u, --username <name:password>', 'username; prompts if the password is omitted')
    .option('--timeout <duration>', 'timeout for each request', '2s')
    .option('--total-timeout <duration>', 'timeout for the whole command (except watches)', '5s')
    .option('-m, --message <text>', 'one-line reason for the change, shown by rosterctl history')
    .option('--author <name>', 'author recorded for unauthenticated writes (default: user@host)')
    .addHelpText(
      'after',
      `\nFlags can also be set with these environment variables:\n  ${Object.values(FLAG_ENV_VARS).join('\n  ')}`,
    )
    .hook('preAction', async () => {
      setStore(context, await createStore(program, context));
    });
}

async function createStore(program: Command, context: Context): Promise<V2Client> {
  const flags = { ...program.opts<Flags>() };
  for (const [name, variable] of Object.entries(FLAG_ENV_VARS)) {
    const value = context.io.env[variable];
    if (value && program.getOptionValueSource(name) !== 'cli') (flags as Record<string, unknown>)[name] = value;
  }
  for (const value of Object.values(flags)) if (typeof value === 'string') expectText(value);
  const { output } = flags;
  if (output !== 'simple' && output !== 'extended' && output !== 'json') {
    throw badArgumentsError(`unsupported output format ${JSON.stringify(output)}: use simple, extended or json`);
  }
  const saved = selectContext(context.io.env, {
    name: flags.context,
    isFlag: program.getOptionValueSource('context') === 'cli',
    hasEndpoints: Boolean(flags.discoverySrv || flags.peers || flags.endpoint || flags.endpoints),
  });
  context.savedContextName = saved?.name;
  const { caFile: cacert, certFile: cert, keyFile: key } = flags;
  // The v2 API accepts a token as its user's password.
  const savedCredentials =
    saved?.token && saved.user && !cert ? { user: saved.user, password: saved.token } : undefined;
  return new V2Client(context, {
    endpoints: saved === undefined ? await resolveEndpoints(flags) : [...saved.endpoints],
    sync: flags.sync,
    debug: flags.debug === true,
    output,
    timeoutMs: parseDurationFlag(flags.timeout),
    totalTimeoutMs: parseDurationFlag(flags.totalTimeout),
    tls: saved === undefined ? loadTls(flags) : (loadContextTls(saved, { cacert, cert, key }) ?? {}),
    authorHeaders: buildAuthorshipHeaders(
      { author: flags.author ?? formatDefaultAuthor(), reason: flags.message?.trim() },
      badArgumentsError,
    ),
    credentials:
      (await readToken(program.opts(), context.io)) ??
      (flags.username === undefined
        ? savedCredentials
        : await readUserAndPassword(context.io, flags.username, 'Password: ')),
  });
}

async function readToken({ username: user, tokenFile }: Flags, io: Io): Promise<V2Settings['credentials']> {
  const { token } = await readCredentials(io, resolveTokenSettings({ user, tokenFile }, io.env), '');
  const password = resolveSecret(token);
  return password === undefined ? undefined : { user: '', password };
}

function parseDurationFlag(text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined) return ms;
  throw badArgumentsError(`invalid duration ${JSON.stringify(text)}: use a value such as 500ms, 2s or 1m30s`);
}

function loadTls({ caFile: ca, certFile: cert, keyFile: key }: Flags): Pem {
  try {
    return readTlsFiles({ ca, cert, key });
  } catch (error) {
    throw badArgumentsError((error as Error).message);
  }
}

async function resolveEndpoints(flags: Flags): Promise<string[]> {
  if (flags.discoverySrv) return discoverEndpoints(flags.discoverySrv, '', flags.insecureDiscovery === true);
  const list = flags.peers || flags.endpoint || flags.endpoints || DEFAULT_ENDPOINTS;
  return list
    .split(',')
    .map((endpoint) => (/^unixs?:|:\/\//.test(endpoint.trim()) ? endpoint : `http://${endpoint}`).trim());
}
