/** Keeps the top bar's problem summary (problem-summary.ts) up to date. */
import { effect } from '@preact/signals';
import { groupBy } from '../../model/grouping.ts';
import { watchDeferredProblems } from './deferred-problems.ts';
import { quorum } from './members.ts';
import { formatPastTime } from './phrase.ts';
import { problemSummary } from './problem-summary.ts';
import { problems, watchFleet } from './problems.ts';

export function syncProblemSummary(): () => void {
  const stops = [watchFleet(), watchDeferredProblems(), effect(updateProblemSummary)];
  return () => {
    for (const stop of stops.toReversed()) stop();
  };
}

function updateProblemSummary(): void {
  const [worst] = problems.value;
  const { accepts = true, since } = quorum.value ?? {};
  problemSummary.value = {
    counts: Object.fromEntries(
      [...groupBy(problems.value, ({ kind }) => kind)].map(([kind, all]) => [kind, all.length]),
    ),
    title: worst?.title ?? '',
    accepts,
    since: accepts || typeof since !== 'number' ? '' : formatPastTime(since),
  };
}
