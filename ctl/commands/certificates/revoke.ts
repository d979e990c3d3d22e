/** `certificate revoke`. The certificate stays in use until it is replaced, because a deletion would interrupt HTTPS. */
import { randomUUID } from 'node:crypto';
import type { RecordPath } from '../../../model/certificates/record-keys.ts';
import { isRecordOfKind, type StoredCertificate } from '../../../model/certificates/records.ts';
import { listLive, type Register, replaceValue } from '../../../model/certificates/register.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { isJson, quote } from '../services/format.ts';
import { type AuthorityFlags, GroupAuthorities } from './authorities.ts';
import { findCertificate, GroupRecords, type StoredGroupRecord } from './group-records.ts';
import { createUnknownHostError, normalizeHost } from './host-argument.ts';

const IMPORTED_REMEDY = 'revoke it with the tools of its CA, and import a new one';

export async function revokeCertificate(context: Context, name: string, flags: AuthorityFlags): Promise<void> {
  const json = isJson(context);
  const host = normalizeHost(name);
  const records = await GroupRecords.open(context, flags);
  const all = await records.listWithMatchingKey();
  const path: RecordPath<'acme'> = `acme/${host}`;
  const stored = all.find((each) => each.path === path);
  const versions = listLive(readRegister(records, stored));
  const isImported = all.some((each) => each !== stored && findCertificate(each)?.names.includes(host));
  const [current] = versions;
  if (stored === undefined || current === undefined) {
    if (!isImported) throw createUnknownHostError(records.group, host, all);
    throw new CommandError(`the certificate for ${quote(host)} is imported; ${IMPORTED_REMEDY}`);
  }
  const authorities = await GroupAuthorities.open(context, all, flags);
  await records.assertWritable(path);
  for (const { directory = '', pem } of versions)
    await authorities.call('revoke the certificate', { directory, key: pem }, (ca) => ca.revokeCertificate(pem));
  const order = all.find((each) => each.path === `orders/${host}`);
  if (order !== undefined) await records.update(order, (latest) => latest && 'remove');
  await records.update(stored, (latest) => {
    const register = readRegister(records, latest ?? stored);
    if (register.current?.id !== current.id) return undefined;
    return { path, content: replaceValue(register, { ...current, id: randomUUID(), isRevoked: true }) };
  });
  if (isImported) context.warn(`Warning: ${host} also has an imported certificate; ${IMPORTED_REMEDY}.`);
  if (json) context.print(JSON.stringify({ group: records.group, host, revoked: true }));
  else {
    printText(context, `Revoked the certificate for ${host}.`);
    printText(context, 'The load balancers serve it until the issuer has replaced it; see rosterctl certificate list.');
  }
}

function readRegister(records: GroupRecords, stored: StoredGroupRecord | undefined): Register<StoredCertificate> {
  const record = records.requireReadable(stored);
  return record !== undefined && isRecordOfKind(record, 'acme') ? record.content : { rivals: [], retired: [] };
}
