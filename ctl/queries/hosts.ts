/** Interprets the list of credentials: which hosts are in use, and which of them share a node name. */
import { toMachineId } from '../../client/enrollment/host-state.ts';
import { isEnrolledHost } from '../../core/auth/credential-listing.ts';
import { type Credential, toNodeName } from '../../core/wire/credentials.ts';
import { groupBy } from '../../model/grouping.ts';

/** The last use is recorded about once an hour. */
const IN_USE_MS = 2 * 3_600_000;

export const isInUse = ({ used_ms }: Credential, nowMs: number): boolean => nowMs - used_ms < IN_USE_MS;

export const describeHost = ({ name, user }: Credential): string => `${name} (pool ${user})`;

/**
 * Lists the hosts in use whose node name another pool appears to use for another machine. One machine commonly has
 * programs from several pools, such as an agent and a renderer, but only one agent.
 */
export function findNameConflicts(credentials: readonly Credential[], nowMs: number): Credential[] {
  const hosts = credentials.filter((each) => isEnrolledHost(each) && isInUse(each, nowMs));
  return [...groupBy(hosts, ({ name }) => toNodeName(name)).values()].flatMap((node) =>
    node.filter((a) => node.some((b) => a.user !== b.user && (a.name === b.name || areOnDifferentMachines(a, b)))),
  );
}

function areOnDifferentMachines(a: Credential, b: Credential): boolean {
  const [first, second] = [findMachine(a), findMachine(b)];
  return first !== undefined && second !== undefined && first !== second;
}

/** A backup job checks in only when it runs, so its ID is outdated after every reboot. */
function findMachine({ name, boot_ids: [latest] }: Credential): string | undefined {
  return latest === undefined || name.includes('/backup-') ? undefined : toMachineId(latest);
}
