/** `certificate delete`. Load balancers keep local copies, so only a tombstone takes a certificate away from them. */
import { isRecordOfKind } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { confirm } from '../../input/prompt.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList, formatQuantity, isJson } from '../services/format.ts';
import { deleteAccount } from './account.ts';
import type { AuthorityFlags } from './authorities.ts';
import { findCertificate, GroupRecords } from './group-records.ts';
import { createUnknownHostError, normalizeHost } from './host-argument.ts';

export interface DeleteFlags extends AuthorityFlags {
  readonly account?: boolean;
  readonly unreadable?: boolean;
  readonly yes?: boolean;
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
    ? deleteHost(records, normalizeHost(host))
    : (flags.account ? closeAccount : deleteUnreadable)(context, records, flags));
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
  if (deleted.length === 0 && order === undefined) throw createUnknownHostError(records.group, host, all);
  const lines = deleted.flatMap(({ source, names }) => {
    const others = names.filter((name) => name !== host);
    const loss = others.length === 0 ? [] : [`It also covered ${others.join(', ')}.`];
    return [`Deleted the ${source} certificate for ${host}.`, ...loss];
  });
  if (orderCleared) lines.push(`Cleared the order and backoff of ${host}.`);
  const condition = host.startsWith('*') ? 'its domain has an --acme-dns-hook' : 'under an --acme-domain';
  lines.push(`If the host is routed and ${condition}, the issuer orders a new one.`);
  return { json: { host, deleted, orderCleared }, lines };
}

async function closeAccount(context: Context, records: GroupRecords, flags: DeleteFlags): Promise<Result> {
  const deactivated = await deleteAccount(context, records, flags);
  const lines = [
    ...deactivated.map((url) => `Deactivated ${url}.`),
    `Deleted the ACME account of group ${records.group}. The issuer creates a new one.`,
    'If a CAA record names the account, update it with the URL from rosterctl certificate account.',
  ];
  return { json: { accountDeleted: true, deactivated }, lines };
}

async function deleteUnreadable(context: Context, records: GroupRecords, { yes }: DeleteFlags): Promise<Result> {
  const all = await records.list();
  if (all.length === 0) throw new CommandError(`group ${records.group} has no records; check --group`);
  const unreadable = all.filter(({ record }) => record instanceof InvalidRecord);
  if (unreadable.length === 0)
    return { json: { removed: [] }, lines: [`Group ${records.group} has no unreadable records.`] };
  if (!yes) {
    const names = sanitizeForTerminal(formatNameList(unreadable.map(({ path }) => path)));
    context.warn(
      `The key file cannot decrypt ${unreadable.length} of ${formatQuantity(all.length, 'record')}: ${names}`,
    );
    await requireConsent(context, `Remove them from group ${records.group}`);
  }
  const removed: string[] = [];
  for (const known of unreadable) {
    if (await records.update(known, (stored) => (stored?.record instanceof InvalidRecord ? 'remove' : undefined)))
      removed.push(known.path);
  }
  const lines = [
    `Removed ${formatQuantity(removed.length, 'unreadable record')}: ${formatNameList(removed)}`,
    'Load balancers write their local copies back, encrypted with their own key file.',
  ];
  return { json: { removed }, lines };
}

async function requireConsent(context: Context, action: string): Promise<void> {
  const answer = await confirm(context, action);
  if (answer === true) return;
  if (answer === false) throw new CommandError('nothing was changed');
  const error = new CommandError(
    'cannot ask for confirmation because standard input is not a terminal: nothing was changed',
  );
  error.hint = "if this is the load balancers' key file, add --yes";
  throw error;
}
