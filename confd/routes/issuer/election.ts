/** Chooses a group's issuer, such that one renderer with other flags cannot change the group's CA. */
import type { Member, StoredCertificate } from '../../../model/certificates/records.ts';
import { groupBy } from '../../../model/grouping.ts';
import { LETS_ENCRYPT_STAGING } from '../certificates/settings.ts';

const NAMED_NODES_MAX = 5;

/** Returns the CA that has issued most of the unexpired certificates. */
export function findIncumbent(certificates: Iterable<StoredCertificate>, nowMs: number): string | undefined {
  const directories = [...certificates].flatMap(({ directory, validToMs }) => (validToMs > nowMs && directory) || []);
  const counts = [...groupBy(directories.sort(), (directory) => directory)];
  return counts.sort(([, a], [, b]) => b.length - a.length)[0]?.[0];
}

/** Browsers do not trust the staging CA, so it never takes over. */
export const isBarred = ({ directory }: Pick<Member, 'directory'>, incumbent = directory): boolean =>
  directory === LETS_ENCRYPT_STAGING && incumbent !== directory;

/** `members` are oldest first. The CA changes only once no member uses the incumbent one. */
export function electIssuer<T extends Member>(members: readonly T[], incumbent: string | undefined): T | undefined {
  const eligible = members.filter((member) => member.directory !== undefined && !isBarred(member, incumbent));
  return eligible.find(({ directory }) => directory === incumbent) ?? eligible[0];
}

/** Returns undefined if all members have the same CA and domains. */
export function describeDisagreement(members: readonly Member[]): string | undefined {
  const describe = ({ directory, domains = [] }: Member): string =>
    directory === undefined ? 'no --acme-email' : `${directory} for ${domains.join()}`;
  const factions = [...groupBy(members, describe)].map(([settings, own]) => {
    const nodes = [...new Set(own.map(({ node }) => node))].sort().slice(0, NAMED_NODES_MAX);
    return `${settings} on ${nodes.join(', ')}`;
  });
  if (factions.length < 2) return undefined;
  return `the load balancers have different --acme flags, so challenges may fail: ${factions.sort().join('; ')}`;
}
