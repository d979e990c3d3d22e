/** Cluster connection settings, using etcdctl's flag names and environment variables. */
import { UsageError } from '../../core/util/usage-error.ts';
import type { ReloadOptions } from '../../lib/files/reloading-reader.ts';
import { parseBooleanVariable } from '../../lib/flags/boolean.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import type { Pem } from '../../lib/tls/pem.ts';
import type { TlsFileOptions } from '../../lib/tls/pem-files.ts';
import { readPasswordFile, readTlsFiles, readTokenFile } from '../credentials/credential-files.ts';
import { parseApiToken } from '../credentials/token-secret.ts';
import { TOKEN_VARIABLE } from './token-variable.ts';

export const DEFAULT_ENDPOINT = '127.0.0.1:2379';

/** Here and in {@link AuthSettings}, an empty string means "not set". */
export interface TlsSettings {
  readonly cacert?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly insecureSkipTlsVerify?: boolean | undefined;
}

export interface AuthSettings {
  /** `NAME` or `NAME:PASSWORD`. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  readonly passwordFile?: string | undefined;
  readonly authJwtToken?: string | undefined;
  readonly tokenFile?: string | undefined;
  /** The value of ROSTER_TOKEN. There is no flag for it, because arguments appear in the process list. */
  readonly apiToken?: string | undefined;
}

export interface ConnectionSettings extends TlsSettings, AuthSettings {
  readonly endpoints?: readonly string[] | undefined;
}

export function splitEndpoints(text: string): string[] {
  return text
    .split(',')
    .map((endpoint) => endpoint.trim())
    .filter((endpoint) => endpoint !== '');
}

/**
 * Fills in undefined settings from ROSTER_TOKEN and the ETCDCTL_* environment variables. Empty variables are ignored.
 * @throws UsageError
 */
export function withEtcdctlVariables(settings: ConnectionSettings, environment: Environment): ConnectionSettings {
  const read = (name: string): string | undefined => environment[`ETCDCTL_${name}`] || undefined;
  const endpoints = read('ENDPOINTS');
  const skipVerify = read('INSECURE_SKIP_TLS_VERIFY') ?? 'false';
  return {
    endpoints: settings.endpoints ?? (endpoints === undefined ? undefined : splitEndpoints(endpoints)),
    user: settings.user ?? read('USER'),
    password: settings.password ?? read('PASSWORD'),
    passwordFile: settings.passwordFile ?? read('PASSWORD_FILE'),
    authJwtToken: settings.authJwtToken ?? read('AUTH_JWT_TOKEN'),
    ...resolveTokenSettings(settings, environment),
    cacert: settings.cacert ?? read('CACERT'),
    cert: settings.cert ?? read('CERT'),
    key: settings.key ?? read('KEY'),
    insecureSkipTlsVerify:
      settings.insecureSkipTlsVerify ?? parseBooleanVariable('ETCDCTL_INSECURE_SKIP_TLS_VERIFY', skipVerify),
  };
}

export const TOKEN_FILE_HELP = `file that contains an API token; reread if the token is rejected (or set ${TOKEN_VARIABLE})`;

/** A token in the environment applies only if `flags` has no credential, so that `--user` can override it. */
export function resolveTokenSettings(
  flags: AuthSettings,
  environment: Environment,
): Pick<AuthSettings, 'tokenFile' | 'apiToken'> {
  const { tokenFile, user, passwordFile, authJwtToken } = flags;
  if (tokenFile || user || passwordFile || authJwtToken) return { tokenFile };
  return { tokenFile: environment.ETCDCTL_TOKEN_FILE || undefined, apiToken: environment[TOKEN_VARIABLE] || undefined };
}

export type AuthMethod =
  | { readonly kind: 'anonymous' }
  | { readonly kind: 'token'; readonly token: string }
  | { readonly kind: 'token-file'; readonly tokenFile: string }
  | { readonly kind: 'api-token'; readonly apiToken: string }
  | { readonly kind: 'password'; readonly user: string; readonly password: string }
  | { readonly kind: 'password-file'; readonly user: string; readonly passwordFile: string }
  | { readonly kind: 'password-missing'; readonly user: string };

/**
 * A token takes precedence over a user.
 * @throws UsageError if the settings contradict each other
 */
export function selectAuthMethod(settings: AuthSettings): AuthMethod {
  const { user, password, passwordFile, authJwtToken, tokenFile, apiToken } = settings;
  if (apiToken) return { kind: 'api-token', apiToken };
  if (tokenFile) return { kind: 'token-file', tokenFile };
  if (authJwtToken) return { kind: 'token', token: authJwtToken };
  if (passwordFile) {
    if (user && !user.includes(':') && !password) return { kind: 'password-file', user, passwordFile };
    throw new UsageError('a password file requires a username and cannot be combined with another password');
  }
  if (!user) return { kind: 'anonymous' };
  const pair = password ? { user, password } : splitUser(user);
  return pair === undefined ? { kind: 'password-missing', user } : { kind: 'password', ...pair };
}

/** Splits `NAME:PASSWORD`. Returns undefined if there is no colon. */
export function splitUser(text: string): { user: string; password: string } | undefined {
  const colon = text.indexOf(':');
  return colon < 0 ? undefined : { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

/** Throws a UsageError if the password is missing, and a RosterError if a file or token is unusable. */
export function loadCredentials(
  login: AuthMethod,
  options?: ReloadOptions,
): { user?: string; password?: string | (() => string); token?: string | (() => string) } {
  switch (login.kind) {
    case 'anonymous':
      return {};
    case 'token':
      return { token: login.token };
    case 'token-file':
      return { token: readTokenFile(login.tokenFile, options) };
    case 'api-token':
      return { token: parseApiToken(login.apiToken, TOKEN_VARIABLE) };
    case 'password':
      return { user: login.user, password: login.password };
    case 'password-file':
      return { user: login.user, password: readPasswordFile(login.passwordFile, options) };
    case 'password-missing':
      throw new UsageError(
        `missing password for user "${login.user}": use ${login.user}:PASSWORD, or set a password or password file`,
      );
  }
}

export interface LoadTlsOptions extends TlsFileOptions {
  /** Use TLS for endpoints without a scheme even if no file is set. */
  readonly forceTls?: boolean | undefined;
}

const FLAG_LABELS = { ca: '--cacert', cert: '--cert', key: '--key' };

/**
 * Returns the client TLS options, or undefined if endpoints without a scheme use plaintext. Throws a UsageError if only
 * one of the certificate and key is set, and a RosterError if a file is unreadable.
 */
export function loadTls(
  { cacert: ca, cert, key, insecureSkipTlsVerify, endpoints = [] }: Omit<ConnectionSettings, keyof AuthSettings>,
  { forceTls = false, labels = FLAG_LABELS, ...options }: LoadTlsOptions = {},
): (Pem & { insecureSkipVerify?: true }) | undefined {
  const pem = readTlsFiles({ ca, cert, key }, { ...options, labels });
  if (!cert !== !key) throw new UsageError(`${labels.cert} and ${labels.key} must be set together`);
  const isNeeded = forceTls || Boolean(ca || cert);
  if (!insecureSkipTlsVerify) return isNeeded ? pem : undefined;
  const hasTlsEndpoint = endpoints.some((endpoint) => /^(?:https|unixs):/.test(endpoint));
  return isNeeded || hasTlsEndpoint ? { ...pem, insecureSkipVerify: true } : undefined;
}
