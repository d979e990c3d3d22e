/** Reports hosts that cannot enroll, that lack a CA, or that share a credential or a name. */
import { type Authorities, hasAuthorities, parseAuthorities } from '../../../client/enrollment/ca-bundle.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { groupRejectedHosts, isEnrolledHost } from '../../../core/auth/credential-listing.ts';
import { hasCode, RosterError } from '../../../core/errors.ts';
import type { Credential, RejectedHost } from '../../../core/wire/credentials.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { describeHost, findNameConflicts, isInUse } from '../../queries/hosts.ts';
import { findOutdatedTokens, OUTDATED_TOKENS, OUTDATED_TOKENS_REMEDY } from '../../queries/join-tokens.ts';
import type { Note } from './before-upgrade.ts';

/** Running clones take turns at every check-in. */
const CLONE_WINDOW_MS = 10 * 60_000;
/** More than elsewhere, because the operator has to act on each host. */
const LISTED_HOSTS_MAX = 100;

const RETIRED_REMEDY = 'If a program is retired or has changed pools, run rosterctl token revoke HOST --pool POOL.';
const SHARED_NAME_REMEDY = `Unless the machine has just rebooted, rename one: they share node records and drains. ${RETIRED_REMEDY}`;
const CA_REMEDY = `Running hosts fetch it within a minute of every member having it. Wait before roster tls renew. ${RETIRED_REMEDY}`;
const CLONE_REMEDY = 'Give each copy its own node name, and delete the credential files in its state directory.';

export interface HostReport {
  readonly credentials: readonly Credential[];
  readonly rejected: readonly RejectedHost[];
  /** The CAs of all members. */
  readonly authorities: Authorities;
}

/** `endpoints` are the members that can serve reads. Only root sees the hosts. */
export async function checkHosts({ client, call }: Context, endpoints: readonly string[]): Promise<Note[]> {
  const calls = new CredentialCalls(client);
  try {
    const credentials = await calls.list(call);
    const rejected = await Promise.all(endpoints.map((endpoint) => calls.listRejectedHosts(endpoint, call)));
    const bundles = await Promise.all(endpoints.map((endpoint) => calls.fetchCaBundle({ ...call, endpoint })));
    const authorities = parseAuthorities(bundles.join(''));
    const outdated = await findOutdatedTokens(calls, credentials, call);
    return [
      ...findHostProblems({ credentials, rejected: rejected.flat(), authorities }, Date.now()),
      ...report('warning', OUTDATED_TOKENS, listNames(outdated), OUTDATED_TOKENS_REMEDY),
    ];
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (hasCode(error, 'TokensUnsupported', 'AuthNotEnabled')) return [];
    const reason = hasCode(error, 'PermissionDenied', 'UserEmpty') ? ' without the root role' : `: ${error.message}`;
    return [{ severity: 'note', text: `cannot check enrolled hosts${reason}`, remedy: '' }];
  }
}

export function findHostProblems({ credentials, rejected, authorities }: HostReport, nowMs: number): Note[] {
  const hosts = credentials.filter(isEnrolledHost);
  const lacking = hosts.filter(({ ca_digest }) => !hasAuthorities(ca_digest, authorities));
  const active = lacking.filter((host) => isInUse(host, nowMs)).map(describeHost);
  const idle = lacking.filter((host) => !isInUse(host, nowMs)).map(describeHost);
  const clones = hosts.filter(({ cloned_ms }) => cloned_ms !== 0 && nowMs - cloned_ms < CLONE_WINDOW_MS);
  const conflicts = findNameConflicts(hosts, nowMs).map(describeHost);
  return [
    ...groupRejectedHosts(rejected).flatMap(({ reason, remedy, hosts: names }) =>
      report('warning', `hosts cannot enroll (${reason})`, names, remedy),
    ),
    ...report('warning', 'hosts have not confirmed the newest CA', active, CA_REMEDY),
    ...report('note', 'idle hosts lack the newest CA', idle, 'After roster tls renew, they need a new join token.'),
    ...report('warning', 'several machines share the credential of a host', listNames(clones), CLONE_REMEDY),
    ...report('warning', 'hosts of different pools have the same node name', conflicts, SHARED_NAME_REMEDY),
  ];
}

const listNames = (hosts: readonly { name: string }[]): string[] => hosts.map(({ name }) => name);

function report(severity: Note['severity'], text: string, hosts: readonly string[], remedy: string): Note[] {
  const names = [...new Set(hosts)].sort();
  if (names.length === 0) return [];
  const rest = names.length > LISTED_HOSTS_MAX ? ` and ${names.length - LISTED_HOSTS_MAX} more` : '';
  const list = names.slice(0, LISTED_HOSTS_MAX).join(', ');
  return [{ severity, text: sanitizeForTerminal(`${text}: ${list}${rest}`), remedy }];
}
