/**
 * One side of a migration (source or target): its flags, client and keys. Source keys are translated to their names on
 * the target.
 */
import type { Command } from 'commander';
import { splitEndpoints } from '../../../client/flags/connection.ts';
import type { Client, KeyValue } from '../../../client/index.ts';
import type { RequestRange } from '../../../client/kv/key.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { MIGRATION_PREFIX } from '../../../model/prefixes.ts';
import { loadTlsOptions, readCredentials } from '../../connection/credentials.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { toPrefixRange } from '../../input/key-range.ts';
import { withRetries } from './retry.ts';

export interface MigrationSide {
  /** The endpoints as the user specified them. */
  name: string;
  client: Client;
  call: { signal: AbortSignal; reason?: string };
  prefix: ByteString;
  range: RequestRange;
}

/** Per-side flags, without the `--from-` or `--to-` prefix. */
const FLAGS: readonly [string, string][] = [
  ['user <name:password>', 'username; must be root if authentication is enabled'],
  ['password <password>', 'password, if not included with the username'],
  ['password-file <file>', 'file containing the password, reread on each login'],
  ['cacert <file>', 'CA bundle used to verify the server certificate'],
  ['cert <file>', 'client certificate'],
  ['key <file>', 'private key for the client certificate'],
];

export function addSideFlags(command: Command, side: 'from' | 'to', description: string): void {
  command.option(`--${side} <endpoints>`, description);
  for (const [flag, text] of FLAGS) command.option(`--${side}-${flag}`, text);
}

export type SideFlags = Readonly<Record<string, unknown>>;

/** Creates a client for one side. The caller must close it. */
export async function connectSide(
  context: Context,
  flags: SideFlags,
  side: 'from' | 'to',
  prefix: string,
): Promise<MigrationSide> {
  const flag = (name: string) => (flags[`${side}${name}`] as string | undefined) ?? '';
  const name = flags[side] as string | undefined;
  if (name === undefined) {
    throw new CommandError('migrate requires both --from and --to', Exit.BAD_ARGUMENTS);
  }
  const user = flag('User');
  const question = `Password for ${user} (--${side}): `;
  const tls = loadTlsOptions({ cacert: flag('Cacert'), cert: flag('Cert'), key: flag('Key') }, { prefix: `${side}-` });
  const client = context.createClient({
    endpoints: splitEndpoints(name),
    tls,
    credentials: await readCredentials(
      context.io,
      { user, password: flag('Password'), passwordFile: flag('PasswordFile') },
      question,
    ),
  });
  return { name, client, call: context.call, prefix: textToByteString(prefix), range: toPrefixRange(prefix) };
}

export interface PairsPage {
  pairs: KeyValue[];
  /** Number of keys remaining, including this page. */
  remaining: number;
}

/**
 * Reads all key-value pairs at `revision` (0 for the latest), excluding the progress record, and rewrites their keys to
 * `prefix`.
 */
export async function* readSidePairs(
  side: MigrationSide,
  revision: number,
  prefix = side.prefix,
): AsyncGenerator<PairsPage, void> {
  for await (const { kvs, remaining } of readPages(side.client, side.range, { ...side.call, revision })) {
    const pairs = kvs.filter(({ key }) => !key.startsWith(MIGRATION_PREFIX));
    const renamed =
      prefix === side.prefix ? pairs : pairs.map((pair) => ({ ...pair, key: rewriteKey(side, prefix, pair.key) }));
    yield { pairs: renamed, remaining };
  }
}

export const rewriteKey = (side: MigrationSide, prefix: ByteString, key: ByteString): ByteString =>
  prefix + key.slice(side.prefix.length);

/** Returns the current revision, key count and cluster ID. */
export async function readSideStatus({
  client,
  range,
  call,
}: MigrationSide): Promise<{ revision: number; keys: number; cluster: bigint }> {
  const countKeys = (keys: RequestRange) =>
    withRetries(call.signal, () => client.range({ ...keys, count_only: true }, call));
  const { header, count } = await countKeys(range);
  const progressRecords = await countKeys(prefixRange(fromByteString(MIGRATION_PREFIX)));
  const includesRecords =
    range.key <= MIGRATION_PREFIX && (range.range_end === '\0' || MIGRATION_PREFIX < range.range_end);
  return {
    revision: header?.revision ?? 0,
    keys: includesRecords ? count - progressRecords.count : count,
    cluster: header?.cluster_id ?? 0n,
  };
}
