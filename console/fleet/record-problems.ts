/** The problems that follow from the mirrored records: the ones that `rosterctl failing` lists, in the console's words. */
import { computed } from '@preact/signals';
import { groupBy } from '../../model/grouping.ts';
import { listProblems } from '../../model/problems/list-problems.ts';
import type { AnyProblem } from '../../model/problems/problem.ts';
import { parseReport } from '../../model/releases/subscribers.ts';
import { PUBLISHED_PREFIX } from '../../model/renderer-report.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { fromText } from '../store/bytes.ts';
import type { PairMirror } from '../store/mirror.ts';
import { describeCertificateProblems } from './certificates.ts';
import { describeFileProblem } from './file-problems.ts';
import { filesMirror } from './files.ts';
import { describeNodeProblems } from './node-problems.ts';
import { type FleetProblem, selectProblems } from './problem-text.ts';
import { failures, subscribers } from './records.ts';
import { describeDeletionProblem, describeRolloutProblems } from './rollout-problems.ts';
import { rollouts } from './rollouts.ts';
import { describeRouteProblems } from './route-problems.ts';
import { describeServiceProblems, getServiceName } from './service-problems.ts';
import { fleet, fleetRecords, isFleetLoading, mirror, textRoots } from './services.ts';
import { traffic } from './traffic.ts';
import { describeTrafficProblems } from './traffic-problems.ts';

function findMirror(prefix: string): PairMirror | undefined {
  if (prefix.startsWith(PUBLISHED_PREFIX)) return filesMirror;
  if (prefix.startsWith(FAILURES_PREFIX)) return failures;
  return textRoots.value.some((root) => prefix.startsWith(root)) ? mirror : undefined;
}

function wasRead(prefix: string): boolean {
  const source = findMirror(prefix);
  return source?.state.value === 'ready' && source.covers(fromText(prefix));
}

const reports = computed(() => [...subscribers.pairs.value.values()].flatMap((pair) => parseReport(pair) ?? []));

export const listedProblems = computed((): AnyProblem[] => {
  if (isFleetLoading.value) return [];
  const sources = {
    records: fleetRecords.value,
    roots: textRoots.value,
    traffic: traffic.value,
    groups: rollouts.value,
    reports: reports.value,
    wasRead,
    nowMs: Date.now(),
  };
  return listProblems(sources, undefined, fleet.value);
});

/** Each problem belongs to exactly one sentence. Problems with the same subject and a common cause share it. */
export const recordProblems = computed((): FleetProblem[] => {
  const all = listedProblems.value;
  const services = groupBy(
    selectProblems(all, 'unhealthy', 'expired', 'lost', 'invalid', 'weightless', 'empty', 'hold'),
    getServiceName,
  );
  // The state of its instances explains why a service's routes answer 503.
  const outages = groupBy(selectProblems(all, 'outage'), ({ route }) => route.service);
  const unexplained = [...outages].flatMap(([name, own]) => (services.has(name) ? [] : own));
  return [
    ...describeNodeProblems(selectProblems(all, 'unreachable', 'stale', 'agent')),
    ...[...services].map(([name, own]) => describeServiceProblems(name, [...own, ...(outages.get(name) ?? [])])),
    ...describeRouteProblems([...selectProblems(all, 'route'), ...unexplained]),
    ...describeTrafficProblems(selectProblems(all, 'traffic')),
    ...describeCertificateProblems(selectProblems(all, 'certificate')),
    ...describeRolloutProblems(selectProblems(all, 'halted', 'blocked', 'crashing', 'member')),
    ...selectProblems(all, 'deletion').map(describeDeletionProblem),
    ...selectProblems(all, 'file', 'proxy').flatMap(describeFileProblem),
  ];
});
