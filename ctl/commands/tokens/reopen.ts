/** `token reopen`: makes the token in a join file valid again, so that no host needs a new file. */

import { readJoinFile } from '../../../client/credentials/credential-files.ts';
import { hashSecret } from '../../../client/credentials/token-secret.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isActive } from '../../../core/auth/credential-rules.ts';
import { hasCode } from '../../../core/errors.ts';
import type { Credential } from '../../../core/wire/credentials.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { type PresetFlags, parsePresetFlags } from '../../etcdctl/v3/preset-flags.ts';
import { printText } from '../../output/columns.ts';
import { isJson, quote } from '../services/format.ts';
import { addUser, checkRequest, parseTtl } from './create.ts';
import { describeExpiry, toTokenJson } from './format.ts';
import { fetchAuthorities, JOIN_TTL_DEFAULT } from './join.ts';

export interface ReopenFlags extends PresetFlags {
  readonly ttl?: string;
  readonly maxHosts?: number;
}

export async function reopenToken(context: Context, path: string, flags: ReopenFlags): Promise<void> {
  const asJson = isJson(context);
  const preset = parsePresetFlags(flags);
  const { name, user, secret, caFingerprints } = readJoinFile(path)();
  const calls = new CredentialCalls(context.client);
  const existing = (await calls.list(context.call)).find(({ hash }) => hash === hashSecret(secret));
  if (existing?.revoked_ms) throw new CommandError(`token ${quote(name)} has been revoked; create a new one`);
  const ttlSeconds = flags.ttl === undefined ? chooseTtl(existing) : parseTtl(flags.ttl);
  const request = { name, user, ttlSeconds, join: { hostsMax: flags.maxHosts, reopenSecret: secret } };
  checkRequest(request);
  const authorities = await fetchAuthorities(context);
  if (preset !== undefined) await addUser(context, user, preset);
  const { credential } = await calls.createToken(request, context.call).catch((cause: unknown) => {
    if (!hasCode(cause, 'UserNotFound')) throw cause;
    const error = new CommandError(`the token's user ${quote(user)} does not exist`);
    error.hint = 'add the --preset and scope flags with which the token was created';
    throw error;
  });
  if (asJson) context.print(JSON.stringify(toTokenJson(credential)));
  else printText(context, `Token ${name} enrolls hosts as user ${quote(user)}. ${describeExpiry(credential)}`);
  if (!caFingerprints.some((fingerprint) => authorities.has(fingerprint)))
    context.warn("Warning: the token does not match the cluster's CA, so only hosts that have that CA can use it");
}

/** Raising the host limit must not shorten a token's life. */
function chooseTtl(existing: Credential | undefined): number {
  const seconds = parseTtl(JOIN_TTL_DEFAULT);
  if (existing === undefined || !isActive(existing, Date.now())) return seconds;
  return existing.expires_ms === 0 ? 0 : Math.max(seconds, Math.floor((existing.expires_ms - Date.now()) / 1000));
}
