/** `rosterctl login`: verifies a credential and saves it with the cluster's endpoints. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { isSecret } from '../../../client/credentials/token-secret.ts';
import type { Client } from '../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { splitEndpoints } from '../../../client/flags/connection.ts';
import { parseEndpoint } from '../../../client/transport/address.ts';
import { type Credentials, resolveSecret } from '../../../client/transport/login.ts';
import { hasCode } from '../../../core/errors.ts';
import type { Credential } from '../../../core/wire/credentials.ts';
import {
  CONTEXT_NAME,
  getContext,
  readContextFile,
  requireContextFilePath,
  type SavedContext,
  updateContextFile,
  withContext,
} from '../../connection/context-file.ts';
import { loadContextTls } from '../../connection/select-context.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { promptLine, promptSecret } from '../../input/prompt.ts';
import { printText } from '../../output/columns.ts';
import { describeTokenEnd, revokeLoginToken } from './login-token.ts';
import { warnIfOverridden } from './overrides.ts';

type Identity = Pick<SavedContext, 'user' | 'token' | 'expires' | 'ownsToken'>;

export async function logIn(context: Context, operands: readonly string[], name: string | undefined): Promise<void> {
  const { env } = context.io;
  const target = resolveTarget(context, operands, name);
  // Fail before asking for a password if the result cannot be saved.
  requireContextFilePath(env);
  withContext(readContextFile(env), target);
  const identity = await authenticate(context, target);
  const replaced = readContextFile(env).contexts.find((saved) => saved.name === target.name);
  await updateContextFile(env, (file) => ({ ...withContext(file, { ...target, ...identity }), current: target.name }));
  const { user, expires } = identity;
  if (user !== undefined) printText(context, `Logged in as ${user}${expires ? ` until ${expires}` : ''}.`);
  context.print(`Saved context "${target.name}" and made it current.`);
  if (replaced !== undefined && replaced.token !== identity.token) await revokeReplacedToken(context, replaced, target);
  warnIfOverridden(context);
}

async function revokeReplacedToken(context: Context, replaced: SavedContext, target: SavedContext): Promise<void> {
  // The saved CA may have been retired, which is one reason to log in again.
  const isSameCluster = replaced.endpoints.some((endpoint) => target.endpoints.includes(endpoint));
  const reason = await revokeLoginToken(context, isSameCluster ? { ...replaced, ca: target.ca } : replaced);
  if (reason === undefined) return;
  context.warn(`Warning: cannot revoke the previous token: ${reason}`);
  context.warn(`hint: ${describeTokenEnd(replaced)}`);
}

/** Returns the context without its token. */
function resolveTarget(context: Context, operands: readonly string[], givenName: string | undefined): SavedContext {
  const { contextRequest, tls, tlsFiles } = context.globals;
  const requestedName = givenName ?? (contextRequest.name || undefined);
  if (requestedName !== undefined && !CONTEXT_NAME.test(requestedName))
    throw new CommandError('a context name must be 1 to 128 letters, digits or ._@:-', Exit.BAD_ARGUMENTS);
  const given = {
    ...(tls?.ca !== undefined && { ca: Buffer.from(tls.ca).toString() }),
    ...(tlsFiles.insecureSkipTlsVerify && { insecureSkipTlsVerify: true }),
    ...(tlsFiles.cert && tlsFiles.key && { cert: toSavedPath(tlsFiles.cert), key: toSavedPath(tlsFiles.key) }),
  };
  if (operands.length === 0 && !contextRequest.hasEndpoints) {
    const file = readContextFile(context.io.env);
    const name = requestedName ?? file.current;
    if (name === undefined)
      throw new CommandError('missing endpoint, as in rosterctl login https://10.0.0.1:2379', Exit.BAD_ARGUMENTS);
    const { endpoints, ca, insecureSkipTlsVerify, cert, key } = getContext(file, name);
    return { name, endpoints, ca, insecureSkipTlsVerify, cert, key, ...given };
  }
  const names = operands.length > 0 ? splitEndpoints(operands.join()) : context.globals.endpoints;
  const addresses = names.map((endpoint) => parseEndpoint(endpoint, tls !== undefined));
  const endpoints = addresses.map(({ target, secure, path }) =>
    path === undefined ? `http${secure ? 's' : ''}://${target}` : `unix${secure ? 's' : ''}://${resolve(path)}`,
  );
  const defaultName = addresses[0]?.target.replace(/[^\w.:-]+/g, '-').replace(/^[^A-Za-z0-9]+/, '') ?? '';
  return { name: requestedName ?? (CONTEXT_NAME.test(defaultName) ? defaultName : 'default'), endpoints, ...given };
}

function toSavedPath(path: string): string {
  if (statSync(path).isFile()) return resolve(path);
  throw new CommandError(`a context saves the paths of --cert and --key, so ${path} must be a regular file`);
}

async function authenticate(context: Context, target: SavedContext): Promise<Identity> {
  const { credentials } = context.globals;
  try {
    return await verifyCredentials(context, target, credentials);
  } catch (error) {
    if (credentials.user !== undefined || credentials.token !== undefined || !hasCode(error, 'UserEmpty')) throw error;
  }
  return verifyCredentials(context, target, await promptForCredentials(context));
}

async function promptForCredentials({ io }: Context): Promise<Credentials> {
  const user = (await promptLine(io, 'Username [leave empty to use a token] '))?.trim();
  if (user === undefined) {
    const error = new CommandError('cannot ask for a credential: standard input is not a terminal', Exit.BAD_ARGUMENTS);
    error.hint = 'pass --token-file, or --user with --password-file';
    throw error;
  }
  // A token that is pasted as the username must not be sent as one, because failed logins are logged.
  if (isSecret(user)) return { token: user };
  if (user !== '') return { user, password: await promptSecret(io, 'Password: ') };
  const token = (await promptSecret(io, 'Token: ')).trim();
  if (token === '') throw new CommandError('no token was entered', Exit.BAD_ARGUMENTS);
  return { token };
}

async function verifyCredentials(context: Context, target: SavedContext, credentials: Credentials): Promise<Identity> {
  const { user } = credentials;
  const password = resolveSecret(credentials.password) ?? '';
  const token = isSecret(password) ? password : resolveSecret(credentials.token);
  const client = context.createClient({
    endpoints: target.endpoints,
    tls: loadContextTls(target),
    credentials: token === undefined ? {} : { token },
  });
  try {
    if (token !== undefined || user === undefined) return { ...(await identify(context, client)), token };
    const { secret, credential } = await new CredentialCalls(client).exchangePassword({ user, password }, context.call);
    return { user, token: secret, expires: formatExpiry(credential), ownsToken: true };
  } catch (error) {
    if (hasCode(error, 'TokensUnsupported')) throw createNoExchangeError();
    if (!hasCode(error, 'AuthNotEnabled')) throw error;
    context.warn('Warning: authentication is disabled, so no credential was saved');
    return {};
  } finally {
    client.close();
  }
}

function createNoExchangeError(): CommandError {
  const error = new CommandError('login never saves a password, and this cluster cannot exchange it for a token');
  error.hint = 'set ETCDCTL_USER and ETCDCTL_PASSWORD instead of logging in, or log in with --cert and --key';
  return error;
}

async function identify(context: Context, client: Client): Promise<Identity> {
  try {
    const { user, credential } = await new CredentialCalls(client).identify(context.call);
    return { user: user || undefined, expires: formatExpiry(credential) };
  } catch (error) {
    if (!hasCode(error, 'TokensUnsupported')) throw error;
  }
  // etcd cannot name the caller, but it authenticates a read before it checks the permission.
  await client.range({ key: 'health', count_only: true }, context.call).catch((error: unknown) => {
    if (!hasCode(error, 'PermissionDenied')) throw error;
  });
  return {};
}

function formatExpiry(credential: Credential | undefined): string | undefined {
  return credential?.expires_ms ? new Date(credential.expires_ms).toISOString().replace(/\.\d+Z$/, 'Z') : undefined;
}
