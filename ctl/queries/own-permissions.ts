/**
 * Determines which prefixes the current user can read, so that a command can return partial results instead of failing.
 */
import { X509Certificate } from 'node:crypto';
import { isSecret } from '../../client/credentials/token-secret.ts';
import { CredentialCalls } from '../../client/etcd/credentials.ts';
import { ignoreDenial } from '../../client/kv/denial.ts';
import { readJwtUser } from '../../client/transport/jwt.ts';
import { resolveSecret } from '../../client/transport/login.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { type ByteString, prefixEnd } from '../../core/util/bytes.ts';
import { PermissionType } from '../../core/wire/messages.ts';
import type { Context, Globals } from '../context/context.ts';

const grantedPrefixCache = new WeakMap<Context, Promise<ByteString[]>>();

/** Returns the granted prefixes under `prefix`, sorted and non-overlapping. Empty if the username is unknown. */
export async function listReadablePrefixes(context: Context, prefix: ByteString): Promise<ByteString[]> {
  if (!grantedPrefixCache.has(context)) grantedPrefixCache.set(context, readGrantedPrefixes(context));
  const nested = (await grantedPrefixCache.get(context)!).filter((candidate) => candidate.startsWith(prefix));
  return nested.filter((candidate) => !nested.some((outer) => outer !== candidate && candidate.startsWith(outer)));
}

export function warnPartialResult(context: Context, subject: string): void {
  context.warnOnce(`Warning: the result covers only the ${subject} that the user may read`);
}

/** Like etcd, the store lets every user read their own roles. */
async function readGrantedPrefixes({ client, call, globals }: Context): Promise<ByteString[]> {
  const name = isSecret(client.token ?? '')
    ? (await new CredentialCalls(client).identify(call)).user
    : findUserName(globals);
  const user = name === undefined ? undefined : await client.call(rpcs.userGet, { name }, call).catch(ignoreDenial);
  const roles = await Promise.all((user?.roles ?? []).map((role) => client.call(rpcs.roleGet, { role }, call)));
  const prefixes = roles
    .flatMap(({ perm }) => perm)
    .filter(({ permType, key, range_end }) => permType !== PermissionType.values.WRITE && range_end === prefixEnd(key))
    .map(({ key }) => key);
  return [...new Set(prefixes)].sort();
}

/** etcd has no RPC that returns the caller's username, and simple tokens do not contain it. */
function findUserName({ credentials: { user, token }, tls }: Globals): string | undefined {
  if (user !== undefined) return user;
  if (token !== undefined) return readJwtUser(resolveSecret(token)!);
  if (tls?.cert === undefined) return undefined;
  const name: unknown = new X509Certificate(tls.cert).toLegacyObject().subject?.CN;
  return typeof name === 'string' ? name : undefined;
}
