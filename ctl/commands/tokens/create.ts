/** `token create`: validates the request, sets up the user, and prints the secret. */
import { CredentialCalls, type IssuedToken } from '../../../client/etcd/credentials.ts';
import { checkTokenCreate, isActive } from '../../../core/auth/credential-rules.ts';
import { hasCode, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { CredentialKind } from '../../../core/wire/credentials.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { hashSecret, looksLikeToken } from '../../../lib/host/token-secret.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { type PresetFlags, parsePresetFlags, type ScopedPreset } from '../../etcdctl/v3/preset-flags.ts';
import { formatPresetRole, preparePresetUser } from '../../etcdctl/v3/preset-user.ts';
import { formatLongTime } from '../../output/time.ts';
import { isJson, quote } from '../services/format.ts';
import { isToken, toTokenJson } from './format.ts';

export interface CreateFlags extends PresetFlags {
  readonly tokenUser?: string;
  readonly ttl?: string;
}

const usageError = (message: string) => new CommandError(message, Exit.BAD_ARGUMENTS);

export async function createToken(context: Context, name: string, flags: CreateFlags): Promise<void> {
  const asJson = isJson(context);
  const preset = parsePresetFlags(flags);
  if (preset === undefined && flags.tokenUser === undefined)
    throw usageError('token create requires --user or --preset');
  const request = { name, user: flags.tokenUser ?? name, ttlSeconds: parseTtl(flags.ttl ?? '0') };
  checkRequest(request);
  if (preset !== undefined) {
    await checkNameIsFree(context, name);
    if (flags.tokenUser === undefined) await checkNoOtherRoles(context, name, preset);
    await addUser(context, request.user, preset);
  }
  const issued = await new CredentialCalls(context.client).createToken(request, context.call);
  if (asJson) context.print(JSON.stringify({ ...toTokenJson(issued.credential), token: issued.secret }));
  else printToken(context, issued);
  if (issued.credential.creator === '')
    context.warn('Warning: the token has no effect until authentication is enabled');
}

function parseTtl(text: string): number {
  const ms = text === '0' ? 0 : parseDuration(text);
  if (ms === undefined || ms < 0) throw usageError('--ttl must be a duration such as 12h or 90d, or 0 for no expiry');
  return Math.ceil(ms / 1000);
}

/** Applies the store's rules before a preset changes any user. */
function checkRequest({ name, user, ttlSeconds }: { name: string; user: string; ttlSeconds: number }): void {
  if (looksLikeToken(name)) throw usageError('the name looks like a secret; choose a name such as deploy-web');
  const fields = { hash: hashSecret(''), kind: CredentialKind.values.API, hosts_max: 0, reopen: false };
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
    if (roles.every((role) => role === formatPresetRole(preset, name))) return;
  } catch (error) {
    if (hasCode(error, 'UserNotFound')) return;
    throw error;
  }
  const error = new CommandError(`user ${quote(name)} already exists, and has other roles than the preset`);
  error.hint = `choose another token name, or add --user ${name} to accept those permissions`;
  throw error;
}

async function addUser(context: Context, user: string, preset: ScopedPreset): Promise<void> {
  const describeUser = async () => ({ name: user, options: { no_password: true } });
  const { role, outcome } = await preparePresetUser(context, user, preset, describeUser);
  await context.client.call(rpcs.userGrantRole, { user, role }, context.call);
  context.warn(outcome);
}

function printToken(context: Context, { secret, credential: { name, user, expires_ms } }: IssuedToken): void {
  context.print(secret);
  const expiry = expires_ms === 0 ? 'It does not expire.' : `It expires at ${formatLongTime(new Date(expires_ms))}.`;
  context.warn(`Token ${name} created for user ${quote(user)}`);
  context.warn(`${expiry} The secret cannot be shown again.`);
}
