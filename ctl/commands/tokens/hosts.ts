/** `token hosts`: lists the credentials of enrolled hosts, and the revoked nodes. */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isEnrolledHost, isToken } from '../../../core/auth/credential-listing.ts';
import { type Credential, toNodeName } from '../../../core/wire/credentials.ts';
import type { Context } from '../../context/context.ts';
import { printColumns, printText } from '../../output/columns.ts';
import { formatAge, isJson } from '../services/format.ts';
import { formatLastUse, toTime } from './format.ts';

export async function listHosts(context: Context): Promise<void> {
  const asJson = isJson(context);
  const calls = new CredentialCalls(context.client);
  const [credentials, revocations] = await Promise.all([calls.list(context.call), calls.listRevocations(context.call)]);
  const tokenNames = new Map(credentials.filter(isToken).map(({ hash, name }) => [hash, name]));
  const hosts = credentials
    .filter(isEnrolledHost)
    .sort((a, b) => a.name.localeCompare(b.name, 'en') || a.user.localeCompare(b.user, 'en'));
  const revoked = revocations.hosts.map(({ name }) => name).sort();
  const toJson = ({ name, user, parent, created_ms, used_ms }: Credential) => ({
    name,
    node: toNodeName(name),
    user,
    token: tokenNames.get(parent) ?? null,
    enrolled: toTime(created_ms),
    lastUsed: toTime(used_ms),
  });
  if (asJson) return context.print(JSON.stringify({ hosts: hosts.map(toJson), revoked }));
  const nowMs = Date.now();
  if (hosts.length === 0)
    context.print('No hosts are enrolled. Create a join token with rosterctl token create --join.');
  else {
    printColumns(
      context,
      [
        { title: 'HOST', cell: ({ name }) => name },
        { title: 'POOL', cell: ({ user }) => user },
        { title: 'TOKEN', cell: ({ parent }) => tokenNames.get(parent) },
        { title: 'ENROLLED', cell: ({ created_ms }) => `${formatAge((nowMs - created_ms) / 1000)} ago` },
        { title: 'LAST USED', cell: (host) => formatLastUse(host, nowMs) },
      ],
      hosts,
    );
  }
  if (revoked.length > 0) printText(context, `Revoked nodes: ${revoked.join(', ')}`);
}
