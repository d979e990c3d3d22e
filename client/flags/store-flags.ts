/**
 * Store connection flags. Their names and semantics match etcdctl's, and each can also be set through an ETCDCTL_<NAME>
 * environment variable.
 */
import type { Command } from 'commander';
import { RosterError } from '../../core/errors.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { toFlagParser } from '../../lib/cli/values.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { HostOptions } from '../enrollment/host-identity.ts';
import { prepareJoin } from '../enrollment/join.ts';
import { formatAgentAuthor } from '../etcd/author-name.ts';
import { Client } from '../etcd/client.ts';
import type { MemberFallback } from '../transport/endpoint-set.ts';
import { KnownMembers } from '../transport/known-members.ts';
import type { Credentials } from '../transport/login.ts';
import type { TlsOptions } from '../transport/tls.ts';
import {
  type ConnectionSettings,
  DEFAULT_ENDPOINT,
  loadCredentials,
  loadTls,
  selectAuthMethod,
  splitEndpoints,
  TOKEN_FILE_HELP,
  withEtcdctlVariables,
} from './connection.ts';
import { JOIN_FILE_HELP, type JoinFlags, selectJoinFile } from './join-file.ts';

export type StoreFlags = ConnectionSettings & JoinFlags;

export function addStoreFlags(command: Command, { redis = true } = {}): Command {
  return command
    .optionsGroup('Cluster (also settable as environment variables, such as ETCDCTL_ENDPOINTS):')
    .option(
      '--endpoints <list>',
      `comma-separated cluster endpoints${redis ? ', or redis://host:port' : ''} (default: ${DEFAULT_ENDPOINT})`,
      toFlagParser(parseEndpoints),
    )
    .option('--join-file <file>', `${JOIN_FILE_HELP}; requires --state-dir`)
    .option('--token-file <file>', TOKEN_FILE_HELP)
    .option('--user <name:password>', 'authenticate as this user')
    .option('--password <password>', 'password, if not included in --user')
    .option('--password-file <file>', 'file that contains the password; reread at each login')
    .option('--auth-jwt-token <token>', 'JWT to use instead of a username and password')
    .option('--cacert <file>', 'CA certificates for verifying the server certificate')
    .option('--cert <file>', 'TLS client certificate (PEM)')
    .option('--key <file>', 'private key for --cert')
    .option('--insecure-skip-tls-verify', 'skip verification of the server certificate; for testing only');
}

export interface FallbackFlags {
  readonly learnMembers?: boolean;
}

export function addFallbackFlags(command: Command): Command {
  return command
    .optionsGroup('Failover:')
    .option('--no-learn-members', 'do not fall back to other cluster members when no endpoint is reachable');
}

/**
 * Returns undefined if the fallback is turned off. A short run uses the saved members without updating them.
 * @throws UsageError if an endpoint is invalid
 */
export function createMemberFallback(
  { endpoints, tls }: StoreSettings,
  { learnMembers, stateDir }: FallbackFlags & { readonly stateDir?: string | undefined },
  log: Logger,
  { isShortRun = false } = {},
): MemberFallback | undefined {
  if (learnMembers === false || endpoints.some(isRedisUrl)) return undefined;
  return { members: asUsageError(() => new KnownMembers({ endpoints, tls, stateDir, log })), polls: !isShortRun };
}

export const isRedisUrl = (endpoint: string): boolean => /^rediss?:/i.test(endpoint);

export interface StoreSettings extends Credentials {
  readonly endpoints: string[];
  readonly tls?: TlsOptions;
}

/**
 * Merges the flags with the environment variables, and loads the certificates and credentials. With a join file, the
 * program enrolls as `host`.
 * @throws UsageError if a flag or environment variable is invalid
 */
export function resolveStoreSettings(
  flags: StoreFlags & { readonly stateDir?: string | undefined },
  env: Environment,
  log: Logger,
  host: Pick<HostOptions, 'program' | 'node'> = { program: 'exec' },
): StoreSettings {
  const settings = withEtcdctlVariables(flags, env);
  const { endpoints = [DEFAULT_ENDPOINT], insecureSkipTlsVerify } = settings;
  if (endpoints.length === 0) throw new UsageError('ETCDCTL_ENDPOINTS: expected at least one host:port');
  const joinFile = selectJoinFile(flags, env);
  if (joinFile !== undefined) {
    const { stateDir } = flags;
    if (!stateDir) throw new UsageError("--join-file requires --state-dir, a directory for the host's credential");
    return asUsageError(() => prepareJoin({ ...host, joinFile, stateDir, endpoints: settings.endpoints, log }));
  }
  const onProblem = (message: string): void => log.warn({}, message);
  return asUsageError(() => {
    // The agent has no --insecure-transport, so skipping verification also selects TLS for endpoints without a scheme.
    const tls = loadTls(settings, { forceTls: insecureSkipTlsVerify, onProblem });
    return {
      endpoints: [...endpoints],
      ...loadCredentials(selectAuthMethod(settings), { onProblem }),
      ...(tls && { tls }),
    };
  });
}

/** @throws UsageError if a flag or environment variable is invalid */
export function openStore(
  settings: StoreSettings,
  program: 'registrator' | 'exec' = 'registrator',
  fallback?: MemberFallback,
): Client {
  return asUsageError(
    () => new Client({ ...settings, waitsForToken: true, author: formatAgentAuthor(program) }, fallback),
  );
}

/** Returns a factory for clients that connect to the same store with different credentials. */
export function createClientFactory(
  { endpoints: list, tls }: StoreSettings,
  fallback?: MemberFallback,
): (credentials: Credentials) => Client {
  const author = formatAgentAuthor('registrator');
  return (credentials) =>
    new Client(
      { endpoints: list, ...(tls && { tls }), author, ...credentials },
      fallback && { ...fallback, polls: false },
    );
}

export function asUsageError<T>(action: () => T): T {
  try {
    return action();
  } catch (error) {
    throw error instanceof RosterError ? new UsageError(error.message) : error;
  }
}

function parseEndpoints(text: string): string[] {
  const list = splitEndpoints(text);
  if (list.length === 0) throw new Error('Expected at least one host:port.');
  return list;
}
