/** Chooses a group's issuer, such that one renderer with other flags cannot change the group's CA. */
import type { CertificateGroupMember, StoredCertificate } from '../../../model/certificates/records.ts';
import { compareCodeUnits, groupBy } from '../../../model/grouping.ts';
import { LETS_ENCRYPT_STAGING } from '../certificates/settings.ts';

const NAMED_NODES_MAX = 5;

/** Returns the CA of the newest unexpired certificate. Those of removed hosts keep their CA, and may be the majority. */
export function findIncumbent(certificates: Iterable<StoredCertificate>, nowMs: number): string | undefined {
  const ordered = [...certificates].filter(({ directory, validToMs }) => directory && validToMs > nowMs);
  // Every renderer must break a tie in the same way.
  ordered.sort((a, b) => b.validFromMs - a.validFromMs || compareCodeUnits(a.directory ?? '', b.directory ?? ''));
  return ordered[0]?.directory;
}

export interface Electorate<T extends CertificateGroupMember = CertificateGroupMember> {
  /** The running renderers, oldest first. */
  readonly members: readonly T[];
  /** One for each node, including those that have stopped within the last day. */
  readonly votes: readonly CertificateGroupMember[];
  readonly incumbent: string | undefined;
}

/** Returns why a renderer with this CA must not issue. */
export function findObjection(
  directory: string,
  { members, votes, incumbent = directory }: Electorate,
): string | undefined {
  if (directory === incumbent) return undefined;
  if (directory === LETS_ENCRYPT_STAGING)
    return "the staging CA does not replace another CA's certificates; change --acme-directory, or delete them with rosterctl certificate delete";
  // Browsers do not trust the staging CA, so a node that has stopped cannot hold the group to it.
  const voters = incumbent === LETS_ENCRYPT_STAGING ? members : [...members, ...votes];
  const loyal = voters.filter((voter) => voter.directory === incumbent);
  if (loyal.length === 0) return undefined;
  const isStopped = !members.some((member) => member.directory === incumbent);
  const remedy = isStopped ? '; a stopped load balancer counts for up to a day' : '';
  return `the group's CA is ${incumbent} until it has been changed on ${listNodes(loyal)} too${remedy}`;
}

/** Prefers a renderer with a DNS hook. */
export function electIssuer<T extends CertificateGroupMember>(electorate: Electorate<T>): T | undefined {
  const eligible = electorate.members.filter(
    ({ directory }) => directory && findObjection(directory, electorate) === undefined,
  );
  // Version 0.5.0 always chooses the oldest one, and all renderers must agree.
  if (eligible.some(({ dnsDomains }) => dnsDomains === undefined)) return eligible[0];
  return eligible.find(({ dnsDomains = [] }) => dnsDomains.length > 0) ?? eligible[0];
}

const listNodes = (members: readonly CertificateGroupMember[]): string =>
  [...new Set(members.map(({ node }) => node))].sort().slice(0, NAMED_NODES_MAX).join(', ');

/** Returns undefined if all members have the same CA, domains and challenge types. */
export function describeDisagreement(members: readonly CertificateGroupMember[]): string | undefined {
  const describe = ({ directory, domains = [], dnsDomains = [] }: CertificateGroupMember): string => {
    const hook = dnsDomains.length === 0 ? '' : ` with a DNS hook for ${dnsDomains.join()}`;
    return directory === undefined ? 'no --acme-email' : `${directory} for ${domains.join()}${hook}`;
  };
  const factions = [...groupBy(members, describe)].map(([settings, own]) => `${settings} on ${listNodes(own)}`);
  if (factions.length < 2) return undefined;
  return `the load balancers have different --acme flags, so challenges may fail: ${factions.sort().join('; ')}`;
}
