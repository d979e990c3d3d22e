/** `token create`: validates the request, sets up the user, and prints the secret. */

import { formatJoinToken } from '../../../client/credentials/join-token.ts';
import { hashSecret, looksLikeToken } from '../../../client/credentials/token-secret.ts';
import { CredentialCalls, type NewToken } from '../../../client/etcd/credentials.ts';
import { isToken } from '../../../core/auth/credential-listing.ts';
import { checkTokenCreate, isActive } from '../../../core/auth/credential-rules.ts';
import { hasCode, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { type Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { BASE_PRESETS } from '../../../model/access/presets.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { type PresetFlags, parsePresetFlags, type ScopedPreset } from '../../etcdctl/v3/preset-flags.ts';
import { formatPresetRole, preparePresetUser } from '../../etcdctl/v3/preset-user.ts';
import { formatNameList, formatQuantity, isJson, quote } from '../services/format.ts';
import { describeExpiry, toTokenJson } from './format.ts';
import { describeCluster, JOIN_TTL_DEFAULT } from './join.ts';

export interface CreateFlags extends PresetFlags {
  readonly tokenUser?: string;
  readonly ttl?: string;
  readonly join?: boolean;
  readonly maxHosts?: number;
  readonly joinEndpoints?: string;
}

const usageError = (message: string) => new CommandError(message, Exit.BAD_ARGUMENTS);

export async function createToken(context: Context, name: string, flags: CreateFlags): Promise<void> {
  const asJson = isJson(context);
  const preset = parsePresetFlags(flags);
  if (preset === undefined && flags.tokenUser === undefined)
    throw usageError('token create requires --user or --preset');
  if (!flags.join && (flags.maxHosts ?? flags.joinEndpoints) !== undefined)
    throw usageError('--max-hosts and --join-endpoints require --join');
  const user = flags.tokenUser ?? name;
  const ttlSeconds = parseTtl(flags.ttl ?? (flags.join ? JOIN_TTL_DEFAULT : '0'));
  const request = { name, user, ttlSeconds, join: flags.join ? { hostsMax: flags.maxHosts } : undefined };
  checkRequest(request);
  const cluster = flags.join ? await describeCluster(context, flags.joinEndpoints) : undefined;
  if (preset !== undefined) {
    await checkNameIsFree(context, name);
    if (flags.tokenUser === undefined) await checkNoOtherRoles(context, name, preset);
    await addUser(context, user, preset);
  }
  const { secret, credential } = await new CredentialCalls(context.client).createToken(request, context.call);
  const token = cluster === undefined ? secret : formatJoinToken({ ...cluster, name, user, secret });
  await printSecret(context, name, asJson ? JSON.stringify({ ...toTokenJson(credential), token }) : token);
  if (!asJson) printSummary(context, credential, cluster?.endpoints);
  if (credential.creator === '') context.warn('Warning: the token has no effect until authentication is enabled');
}

export function parseTtl(text: string): number {
  const ms = text === '0' ? 0 : parseDuration(text);
  if (ms === undefined || ms < 0) throw usageError('--ttl must be a duration such as 12h or 90d, or 0 for no expiry');
  return Math.ceil(ms / 1000);
}

/** Applies the store's rules before a preset changes any user. */
export function checkRequest({ name, user, ttlSeconds, join }: NewToken): void {
  if (looksLikeToken(name)) throw usageError('the name looks like a secret; choose a name such as deploy-web');
  if (join?.hostsMax !== undefined && join.hostsMax < 1) throw usageError('--max-hosts must be at least 1');
  const kind = CredentialKind.values[join === undefined ? 'API' : 'JOIN'];
  const fields = { hash: hashSecret(''), kind, hosts_max: join?.hostsMax ?? 0, reopen: false };
  const error = checkTokenCreate({ ...fields, name, user, ttl_seconds: ttlSeconds });
  if (error !== undefined) throw usageError(error.message);
}

/** Otherwise, a rejected command would still have widened the permissions of the existing token. */
async function checkNameIsFree({ client, call }: Context, name: string): Promise<void> {
  const tokens = (await new CredentialCalls(client).list(call)).filter(isToken);
  if (tokens.some((token) => token.name === name && isActive(token, Date.now())))
    throw rosterError('TokenAlreadyExist');
}

/** A token that happens to be named after a user must not silently get more than its preset. */
async function checkNoOtherRoles({ client, call }: Context, name: string, { preset }: ScopedPreset): Promise<void> {
  try {
    const { roles } = await client.call(rpcs.userGet, { name }, call);
    const expected = [preset, BASE_PRESETS[preset] ?? preset].map((each) => formatPresetRole(each, name));
    if (roles.every((role) => expected.includes(role))) return;
  } catch (error) {
    if (hasCode(error, 'UserNotFound')) return;
    throw error;
  }
  const error = new CommandError(`user ${quote(name)} already exists, and has other roles than the preset`);
  error.hint = `choose another token name, or add --user ${name} to accept those permissions`;
  throw error;
}

export async function addUser(context: Context, user: string, preset: ScopedPreset): Promise<void> {
  const describeUser = async () => ({ name: user, options: { no_password: true } });
  const { role, outcome } = await preparePresetUser(context, user, preset, describeUser);
  await context.client.call(rpcs.userGrantRole, { user, role }, context.call);
  context.warn(outcome);
}

/** Other output may be lost to a closed pipe, but the secret cannot be shown again. */
async function printSecret(context: Context, name: string, line: string): Promise<void> {
  const failure = await new Promise<Error | null | undefined>((resolve) =>
    context.io.stdout.write(`${line}\n`, resolve),
  );
  if (!failure) return;
  const error = new CommandError(
    `token ${quote(name)} was created, but its secret could not be written: ${failure.message}`,
  );
  error.hint = `run rosterctl token revoke ${quoteShellWord(name)}, then create the token again`;
  throw error;
}

function printSummary(context: Context, credential: Credential, endpoints?: readonly string[]): void {
  context.warn(`Token ${credential.name} created for user ${quote(credential.user)}`);
  if (endpoints !== undefined)
    context.warn(`It enrolls up to ${formatQuantity(credential.hosts_max, 'host')} at ${formatNameList(endpoints)}.`);
  context.warn(`${describeExpiry(credential)} The secret cannot be shown again.`);
}
