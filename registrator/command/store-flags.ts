/**
 * Flags for the connection to the store. Names and meanings are etcdctl's, and each flag is also a variable
 * ETCDCTL_<NAME>.
 */
import type { Command } from 'commander';
import { Client } from '../../client/client.ts';
import type { Credentials } from '../../client/login.ts';
import { agentName } from '../../client/own-name.ts';
import type { TlsOptions } from '../../client/tls.ts';
import { RosterError } from '../../core/errors.ts';
import { type ReloadOptions, readPasswordFile, readTlsFiles } from '../../lib/host/credential-files.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { isOn } from '../metadata/settings.ts';
import { type Environment, UsageError } from './context.ts';
import { readWith } from './values.ts';

const DEFAULT_ENDPOINT = '127.0.0.1:2379';

export interface StoreFlags {
  endpoints?: string[];
  user?: string;
  password?: string;
  passwordFile?: string;
  authJwtToken?: string;
  cacert?: string;
  cert?: string;
  key?: string;
  insecureSkipTlsVerify?: boolean;
}

export function addStoreFlags(command: Command): Command {
  return command
    .optionsGroup('Store (each flag is also a variable, like ETCDCTL_ENDPOINTS):')
    .option(
      '--endpoints <list>',
      `addresses of the store, comma-separated, or redis://host:port (default: ${DEFAULT_ENDPOINT})`,
      readWith(endpoints),
    )
    .option('--user <name:password>', 'log in as this user')
    .option('--password <password>', 'password, if not given in --user')
    .option('--password-file <file>', 'file with the password, read at each login')
    .option('--auth-jwt-token <token>', 'signed token, instead of user and password')
    .option('--cacert <file>', "CA certificates that verify the store's certificate")
    .option('--cert <file>', 'client certificate')
    .option('--key <file>', 'private key of --cert')
    .option('--insecure-skip-tls-verify', "do not verify the store's certificate; for tests only");
}

export interface StoreSettings extends Credentials {
  readonly endpoints: string[];
  readonly tls?: TlsOptions;
}

/**
 * Combines the flags with the variables, and reads the certificates and the password.
 * @throws UsageError if a flag or variable cannot be used
 */
export function storeSettings(given: StoreFlags, env: Environment, log: Logger): StoreSettings {
  const flags = withVariables(given, env);
  const { cacert: ca, cert, key, insecureSkipTlsVerify: insecureSkipVerify } = flags;
  const reloading = { onProblem: (message: string) => log.warn({}, message) };
  const labels = { ca: '--cacert', cert: '--cert', key: '--key' };
  const pem = asUsageError(() => readTlsFiles({ ca, cert, key }, { ...reloading, labels }));
  if ((pem.cert === undefined) !== (pem.key === undefined))
    throw new UsageError('--cert and --key must be set together');
  const tls = { ...pem, ...(insecureSkipVerify && { insecureSkipVerify }) };
  return {
    endpoints: flags.endpoints ?? [DEFAULT_ENDPOINT],
    ...identity(flags, reloading),
    ...(Object.keys(tls).length === 0 ? {} : { tls }),
  };
}

/** @throws UsageError if a flag or variable cannot be used */
export function openStore(settings: StoreSettings): Client {
  return asUsageError(() => new Client({ ...settings, author: agentName('registrator') }));
}

/** Returns a function that connects to the same store as somebody else. */
export function storeForOthers({ endpoints: list, tls }: StoreSettings): (credentials: Credentials) => Client {
  const author = agentName('registrator');
  return (credentials) => new Client({ endpoints: list, ...(tls && { tls }), author, ...credentials });
}

function asUsageError<T>(attempt: () => T): T {
  try {
    return attempt();
  } catch (error) {
    throw error instanceof RosterError ? new UsageError(error.message) : error;
  }
}

function withVariables(flags: StoreFlags, env: Environment): StoreFlags {
  const text = (name: string): string | undefined => env[`ETCDCTL_${name}`] || undefined;
  const found = {
    user: flags.user ?? text('USER'),
    password: flags.password ?? text('PASSWORD'),
    passwordFile: flags.passwordFile ?? text('PASSWORD_FILE'),
    authJwtToken: flags.authJwtToken ?? text('AUTH_JWT_TOKEN'),
    cacert: flags.cacert ?? text('CACERT'),
    cert: flags.cert ?? text('CERT'),
    key: flags.key ?? text('KEY'),
    insecureSkipTlsVerify: flags.insecureSkipTlsVerify ?? isOn(text('INSECURE_SKIP_TLS_VERIFY')),
    endpoints: flags.endpoints,
  };
  const list = text('ENDPOINTS');
  if (found.endpoints === undefined && list !== undefined) {
    try {
      found.endpoints = endpoints(list);
    } catch (error) {
      throw new UsageError(`ETCDCTL_ENDPOINTS: ${messageOf(error)}`);
    }
  }
  return Object.fromEntries(Object.entries(found).filter(([, value]) => value !== undefined));
}

function identity({ user, password, passwordFile, authJwtToken }: StoreFlags, reloading: ReloadOptions): Credentials {
  if (authJwtToken !== undefined) return { token: authJwtToken };
  if (passwordFile !== undefined) {
    if (user === undefined || user.includes(':') || password !== undefined) {
      throw new UsageError('--password-file needs --user NAME, and no other password');
    }
    return { user, password: asUsageError(() => readPasswordFile(passwordFile, reloading)) };
  }
  if (user === undefined) return {};
  if (password !== undefined) return { user, password };
  const colon = user.indexOf(':');
  if (colon < 0)
    throw new UsageError(`the password of user "${user}" is missing: set --user ${user}:PASSWORD or --password`);
  return { user: user.slice(0, colon), password: user.slice(colon + 1) };
}

function endpoints(text: string): string[] {
  const list = text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
  if (list.length === 0) throw new Error('Expected at least one host:port.');
  return list;
}
