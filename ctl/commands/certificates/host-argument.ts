/** The HOST of the commands that delete or revoke a certificate. */
import { toWildcard } from '../../../model/routes/route.ts';
import type { CommandError } from '../../context/context.ts';
import { createNotFoundError, quote } from '../services/format.ts';
import { findCertificate, formatGroupFlag, type StoredGroupRecord } from './group-records.ts';

export const normalizeHost = (text: string): string => text.toLowerCase().replace(/\.$/, '');

export function createUnknownHostError(group: string, host: string, all: readonly StoredGroupRecord[]): CommandError {
  const names = all.flatMap((each) => findCertificate(each)?.names ?? []);
  const message = `group ${group} has no stored certificate for ${quote(host)}`;
  const error = createNotFoundError(message, host, names, `certificate list${formatGroupFlag(group)}`);
  if (names.includes(toWildcard(host))) error.hint = `the certificate for ${quote(toWildcard(host))} covers it`;
  return error;
}
