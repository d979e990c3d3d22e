/** The users that the load balancers have admitted to an address. See model/routes/address-holders.ts. */
import { isStringList, parseObjectOrEmpty } from '../json.ts';
import { DECISIONS_PREFIX } from './prefix.ts';

export const ADDRESS_USERS_PREFIX = `${DECISIONS_PREFIX}addresses/`;

export const serializeAddressUsers = (users: readonly string[]): string => JSON.stringify({ users });

export function parseAddressUsers(text: string): string[] | undefined {
  const { users } = parseObjectOrEmpty(text);
  return isStringList(users) && users.length > 0 ? users : undefined;
}
