/** The users that the load balancers have admitted to an address. See model/routes/address-holders.ts. */
import { isStringList, parseObjectOrEmpty } from '../json.ts';
import { TRAFFIC_PREFIX } from './prefix.ts';

/** Under the prefix that load balancers may write, in place of a service, whose name is never empty. */
export const ADDRESS_USERS_PREFIX = `${TRAFFIC_PREFIX}/addresses/`;

export const serializeAddressUsers = (users: readonly string[]): string => JSON.stringify({ users });

export function parseAddressUsers(text: string): string[] | undefined {
  const { users } = parseObjectOrEmpty(text);
  return isStringList(users) && users.length > 0 ? users : undefined;
}
