/** The problems of the store itself: the connection to it, its quorum, its alarms and its members. */
import type { Cluster, ClusterMember } from '../store/cluster.ts';
import { t } from '../text/text.ts';
import { buildPhrase } from './phrase.ts';
import { buildHeadline, extendHeadline, type FleetProblem, toHeadline } from './problem-text.ts';

const COMMON = { kind: 'store', link: ['overview', 'store'] } as const;

export const describeDisconnection = (sinceMs: number): FleetProblem => ({
  ...COMMON,
  ...buildHeadline(t('*The server is unreachable*'), t('*The server has been unreachable* since {time}'), {}, sinceMs),
  level: 'bad',
  subject: '',
  why: t('The health of services is unknown. This page will reconnect automatically.'),
});

export function findClusterProblems(cluster: Pick<Cluster, 'members' | 'alarms' | 'quorum'>): FleetProblem[] {
  const { accepts, voters, answering, needed, since } = cluster.quorum;
  if (!accepts) {
    const headline = buildHeadline(
      t('*Cluster has lost quorum*'),
      t('*Cluster has had no quorum* since {time}'),
      {},
      since ?? undefined,
    );
    const tail = buildPhrase(
      answering === 1 ? t(': only 1 of {all} members is reachable') : t(': only {n} of {all} members are reachable'),
      { n: answering, all: voters },
    );
    const unreachable = cluster.members.filter(({ role, reachable }) => role !== 'learner' && !reachable);
    const why = `${describeQuorumRecovery(unreachable, needed - answering)} ${t('Services and proxies keep their current configuration, but registrations and writes fail.')}`;
    return [{ ...COMMON, ...extendHeadline(headline, tail), level: 'bad', subject: '', why }];
  }
  const alarms = cluster.alarms.map((alarm): FleetProblem => {
    const isFull = alarm.includes('NOSPACE');
    const text = isFull ? t('Storage quota exceeded') : t('Data is inconsistent across members');
    const why = isFull ? t('Only reads and deletes are accepted until you free up space.') : alarm;
    return { ...COMMON, ...toHeadline([{ text, marked: true }]), level: 'bad', subject: '', why };
  });
  const memberProblems = cluster.members
    .filter(({ reachable }) => !reachable)
    .map((member): FleetProblem => {
      const name = member.name || member.id;
      const headline = buildHeadline(
        t('*{name} is unreachable*'),
        t('*{name} has been unreachable* since {time}'),
        { name },
        member.silentSince ?? undefined,
      );
      const why = t('The cluster still has quorum: {n} of {all} members are reachable ({needed} required).', {
        n: answering,
        all: voters,
        needed,
      });
      return { ...COMMON, ...headline, level: 'warn', subject: name, why };
    });
  return [...alarms, ...memberProblems];
}

/** `n` is the number of unreachable members that must come back to restore quorum. */
function describeQuorumRecovery(unreachable: readonly ClusterMember[], n: number): string {
  if (n <= 0) return t('The reachable members have not elected a leader.');
  const names = unreachable.map(({ name, id }) => name || id);
  if (n === names.length) return t('Start {names} to restore quorum.', { names: names.join(', ') });
  return t('Start {n} of these members to restore quorum: {names}.', { n, names: names.join(', ') });
}
