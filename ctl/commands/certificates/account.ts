/** `certificate account` and `certificate delete --account`. */
import { ACCOUNT_PATH } from '../../../model/certificates/record-keys.ts';
import { type Account, isRecordOfKind } from '../../../model/certificates/records.ts';
import { listLive, type Register, replaceValue } from '../../../model/certificates/register.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { printColumns } from '../../output/columns.ts';
import { isJson } from '../services/format.ts';
import { type AuthorityFlags, GroupAuthorities } from './authorities.ts';
import { GroupRecords, type StoredGroupRecord } from './group-records.ts';

/** The account that a key has at one CA. */
interface Registration {
  readonly directory: string;
  readonly key: string;
  readonly url: string;
}

interface GroupAccount {
  readonly stored: StoredGroupRecord;
  readonly register: Register<Account>;
  readonly authorities: GroupAuthorities;
}

export async function showAccount(context: Context, flags: AuthorityFlags): Promise<void> {
  const json = isJson(context);
  const records = await GroupRecords.open(context, flags);
  const { register, authorities } = await openAccount(context, records, flags);
  const found = await findRegistrations(authorities, listLive(register).slice(0, 1));
  if (found.length === 0)
    throw new CommandError(`group ${records.group} has no active account at ${authorities.directories.join(', ')}`);
  const accounts = found.map(({ directory, url }) => ({ directory, url }));
  if (json) context.print(JSON.stringify({ group: records.group, accounts }));
  else {
    printColumns(
      context,
      [
        { title: 'CA', cell: ({ directory }) => directory },
        { title: 'ACCOUNT', cell: ({ url }) => url },
      ],
      accounts,
    );
  }
}

/** Returns the URLs of the accounts that it has deactivated. The key is kept until no CA accepts it. */
export async function deleteAccount(context: Context, records: GroupRecords, flags: AuthorityFlags): Promise<string[]> {
  const { stored, register, authorities } = await openAccount(context, records, flags);
  const accounts = listLive(register);
  const registrations = await findRegistrations(authorities, accounts);
  await records.assertWritable(ACCOUNT_PATH);
  const deactivated: string[] = [];
  try {
    for (const registration of registrations) {
      await authorities.call('deactivate the account', registration, (ca) => ca.deactivateAccount(registration.url));
      deactivated.push(registration.url);
    }
    await records.update(stored, (latest) => {
      const current = readRegister(records, latest ?? stored);
      if (current && listLive(current).some(({ id }) => !accounts.some((each) => each.id === id)))
        throw new CommandError('the ACME account has just changed');
      return { path: ACCOUNT_PATH, content: replaceValue(current) };
    });
  } catch (error) {
    if (deactivated.length > 0)
      context.warn(
        `Warning: ${deactivated.join(', ')} is deactivated, and orders nothing until this command succeeds.`,
      );
    throw error;
  }
  return deactivated;
}

function readRegister(records: GroupRecords, stored: StoredGroupRecord | undefined): Register<Account> | undefined {
  const record = records.requireReadable(stored);
  return record !== undefined && isRecordOfKind(record, 'account') ? record.content : undefined;
}

async function openAccount(context: Context, records: GroupRecords, flags: AuthorityFlags): Promise<GroupAccount> {
  const all = await records.listWithMatchingKey();
  const stored = all.find(({ path }) => path === ACCOUNT_PATH);
  const register = readRegister(records, stored);
  if (stored === undefined || register?.current === undefined)
    throw new CommandError(`group ${records.group} has no ACME account`);
  const authorities = await GroupAuthorities.open(context, all, flags);
  if (authorities.directories.length > 0) return { stored, register, authorities };
  const error = new CommandError(`no load balancer or certificate of group ${records.group} names the account's CA`);
  error.hint = 'start a load balancer with its --acme flags and this key file, and run the command again';
  throw error;
}

async function findRegistrations(authorities: GroupAuthorities, accounts: readonly Account[]): Promise<Registration[]> {
  const found: Registration[] = [];
  for (const directory of authorities.directories) {
    for (const { key } of accounts) {
      const url = await authorities.call('look up the account', { directory, key }, (ca) => ca.findAccount());
      if (url !== undefined) found.push({ directory, key, url });
    }
  }
  return found;
}
