/** Hosts that cannot enroll. */
import { escapeInvisible, fromText } from '../store/bytes.ts';
import type { EnrollmentProblem } from '../store/cluster.ts';
import { formatList, t } from '../text/text.ts';
import { cluster } from './members.ts';
import { buildPhrase } from './phrase.ts';
import { type FleetProblem, formatNodeNames, toHeadline } from './problem-text.ts';

export function findEnrollmentProblems(): FleetProblem[] {
  return (cluster.value?.enrollment?.failures ?? []).map((failure) => {
    const { hosts } = failure;
    const names = formatNodeNames(hosts.map((name) => escapeInvisible(name)));
    const sentence = buildPhrase(t('*{names} cannot enroll*'), { names });
    return {
      kind: 'node',
      level: 'warn',
      subject: hosts.length === 1 ? names : t('hosts'),
      ...toHeadline(sentence),
      why: describeEnrollmentFailure(failure),
      link: hosts.length === 1 ? ['nodes', fromText(hosts[0]!)] : ['nodes'],
    };
  });
}

export function describeEnrollmentFailure({ reason, remedy }: EnrollmentProblem): string {
  return `${t('Rejected: {reason}.', { reason })} ${remedy}`.trim();
}

/** Returns '' if every reachable member has reported its rejections. */
export function describeUncheckedMembers(): string {
  const unchecked = cluster.value?.enrollment?.unchecked ?? [];
  if (unchecked.length === 0) return '';
  return t('Failed to check {members} for hosts that cannot enroll.', { members: formatList(unchecked) });
}

/** Why some hosts that cannot enroll may be missing from the problems, or '' if none can be. */
export function explainUnknownEnrollments(): string {
  const isDenied = cluster.value?.enrollment === null;
  return isDenied ? t('You need the root role to see hosts that cannot enroll.') : describeUncheckedMembers();
}
