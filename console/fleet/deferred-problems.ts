/** Detects the problems whose code is excluded from the initial bundle: rollouts, agents, enrollments, certificates and requests. */

import { effect } from '@preact/signals';
import { findTeamProblems } from '../../model/fleet/node-problems.ts';
import type { NodeStatus } from '../../model/fleet/node-status.ts';
import type { GroupProgress } from '../../model/rollouts/progress.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { mayRead } from '../store/permissions.ts';
import { t } from '../text/text.ts';
import { certificateProblems } from './certificates.ts';
import { areDeferredProblemsLoaded, deferredWarning, findingsWarning } from './coverage.ts';
import { explainUnknownEnrollments, findEnrollmentProblems } from './enrollment.ts';
import { buildPhrase, toPlainText } from './phrase.ts';
import { deferredProblems, type FleetProblem, withPeriod } from './problems.ts';
import { explainStops } from './rollout-text.ts';
import { areRolloutsKnown, rollouts, watchRollouts } from './rollouts.ts';
import { nodes } from './services.ts';
import { isTrafficLoading, watchTraffic } from './traffic.ts';
import { trafficProblems, trafficWarning } from './traffic-problems.ts';

export function watchDeferredProblems(): () => void {
  const stopRollouts = watchRollouts();
  const stopTraffic = watchTraffic();
  const stopEffect = effect(() => {
    const found = [
      ...rollouts.value.flatMap(findRolloutProblems),
      ...nodes.value.flatMap(findAgentProblems),
      ...findEnrollmentProblems(),
      ...certificateProblems.value,
      ...trafficProblems.value,
    ];
    if (found.length + deferredProblems.peek().length > 0) deferredProblems.value = found;
    deferredWarning.value = explainUnknownEnrollments();
    findingsWarning.value = trafficWarning.value;
    areDeferredProblemsLoaded.value = areRolloutsKnown.value && !isTrafficLoading.value;
  });
  return () => {
    stopEffect();
    stopTraffic();
    stopRollouts();
  };
}

function findRolloutProblems(group: GroupProgress): FleetProblem[] {
  // The tracks of one group can stop for the same reason.
  const stops = new Map(explainStops(group).map((stop) => [stop.kind, stop]));
  return [...stops.values()].map(({ kind, headline, details }) => ({
    kind: 'rollout',
    level: kind === 'halted' || kind === 'crashing' ? 'bad' : 'warn',
    subject: escapeInvisible(group.prefix),
    since: undefined,
    title: toPlainText(headline),
    sentence: withPeriod(headline),
    why: details.join(' '),
    link: ['releases', fromText(group.prefix)],
  }));
}

function findAgentProblems(node: NodeStatus): FleetProblem[] {
  const { name } = node;
  return findTeamProblems(node, (prefix) => mayRead(fromText(prefix))).map(({ subject, reason }) => {
    const sentence = buildPhrase(t('*The agent on {name} has a problem* with {subject}'), {
      name,
      subject: escapeInvisible(subject),
    });
    const common = {
      kind: 'node',
      level: 'warn',
      subject: name,
      since: undefined,
      link: ['nodes', fromText(name)],
    } as const;
    return { ...common, title: toPlainText(sentence), sentence: withPeriod(sentence), why: escapeInvisible(reason) };
  });
}
