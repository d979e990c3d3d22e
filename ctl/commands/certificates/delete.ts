/** `certificate delete`. Load balancers keep local copies, so only a tombstone takes a certificate away from them. */
import { ACCOUNT_PATH } from '../../../model/certificates/record-keys.ts';
import { isRecordOfKind } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { toWildcard } from '../../../model/routes/route.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { createNotFoundError, formatNameList, formatQuantity, isJson, quote } from '../services/format.ts';
import { findCertificate, formatGroupFlag, type GroupFlags, GroupRecords } from './group-records.ts';

export interface DeleteFlags extends GroupFlags {
  readonly account?: boolean;
  readonly unreadable?: boolean;
}

interface Result {
  readonly json: object;
  readonly lines: readonly string[];
}

export async function deleteRecords(context: Context, host: string | undefined, flags: DeleteFlags): Promise<void> {
  const isAsJson = isJson(context);
  if ([host, flags.account, flags.unreadable].filter(Boolean).length !== 1)
    throw new CommandError('certificate delete requires one of HOST, --account or --unreadable', Exit.BAD_ARGUMENTS);
  const records = await GroupRecords.open(context, flags);
  const { json, lines } = await (host
    ? deleteHost(records, host.toLowerCase().replace(/\.$/, ''))
    : (flags.account ? deleteAccount : deleteUnreadable)(records));
  if (isAsJson) context.print(JSON.stringify({ group: records.group, ...json }));
  else for (const line of lines) printText(context, line);
}

async function deleteHost(records: GroupRecords, host: string): Promise<Result> {
  const all = await records.listWithMatchingKey();
  const deleted: { source: string; names: readonly string[] }[] = [];
  for (const known of all) {
    const names = findCertificate(known)?.names;
    if (!names?.includes(host)) continue;
    await records.update(known, (stored) => {
      // If the key has been removed meanwhile, the load balancers still have the known version.
      const record = records.requireReadable(stored ?? known);
      if (record === undefined || !isRecordOfKind(record, 'imported', 'acme')) return undefined;
      return { ...record, content: replaceValue(record.content) };
    });
    deleted.push({ source: known.path.replace(/\/.*/s, ''), names });
  }
  const order = all.find(({ path }) => path === `orders/${host}`);
  const orderCleared = order !== undefined && (await records.update(order, (stored) => stored && 'remove'));
  if (deleted.length === 0 && order === undefined) {
    const names = all.flatMap((each) => findCertificate(each)?.names ?? []);
    const message = `group ${records.group} has no stored certificate for ${quote(host)}`;
    const error = createNotFoundError(message, host, names, `certificate list${formatGroupFlag(records.group)}`);
    if (names.includes(toWildcard(host))) error.hint = `the certificate for ${quote(toWildcard(host))} covers it`;
    throw error;
  }
  const lines = deleted.flatMap(({ source, names }) => {
    const others = names.filter((name) => name !== host);
    const loss = others.length === 0 ? [] : [`It also covered ${others.join(', ')}.`];
    return [`Deleted the ${source} certificate for ${host}.`, ...loss];
  });
  if (orderCleared) lines.push(`Cleared the order and backoff of ${host}.`);
  if (!host.startsWith('*'))
    lines.push('If the host is routed and under an --acme-domain, the issuer orders a new one.');
  return { json: { host, deleted, orderCleared }, lines };
}

async function deleteAccount(records: GroupRecords): Promise<Result> {
  const known = (await records.listWithMatchingKey()).find(({ path }) => path === ACCOUNT_PATH);
  const isDeleted = await records.update(known ?? ACCOUNT_PATH, (stored) => {
    const record = records.requireReadable(stored ?? known);
    if (record === undefined || !isRecordOfKind(record, 'account') || !record.content.current) return undefined;
    return { path: ACCOUNT_PATH, content: replaceValue(record.content) };
  });
  if (!isDeleted) throw new CommandError(`group ${records.group} has no ACME account`);
  const lines = [`Deleted the ACME account of group ${records.group}. The issuer creates a new one.`];
  return { json: { accountDeleted: true }, lines };
}

async function deleteUnreadable(records: GroupRecords): Promise<Result> {
  const removed: string[] = [];
  for (const known of await records.list()) {
    if (await records.update(known, (stored) => (stored?.record instanceof InvalidRecord ? 'remove' : undefined)))
      removed.push(known.path);
  }
  const lines =
    removed.length === 0
      ? [`Group ${records.group} has no unreadable records.`]
      : [
          `Removed ${formatQuantity(removed.length, 'unreadable record')}: ${formatNameList(removed)}`,
          'Load balancers write their local copies back, encrypted with their own key file.',
        ];
  return { json: { removed }, lines };
}
