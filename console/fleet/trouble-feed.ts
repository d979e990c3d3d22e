/** Keeps the top bar's problem summary (problem-summary.ts) up to date. */
import { effect } from '@preact/signals';
import { groupBy } from '../../model/grouping.ts';
import { followDeferredProblems } from './deferred-problems.ts';
import { quorum } from './members.ts';
import { moment } from './phrase.ts';
import { followFleet, problems } from './problems.ts';
import { trouble } from './trouble.ts';

export function feedTrouble(): () => void {
  const stops = [followFleet(), followDeferredProblems(), effect(summarize)];
  return () => {
    for (const stop of stops.toReversed()) stop();
  };
}

function summarize(): void {
  const [worst] = problems.value;
  const accepts = quorum.value?.accepts !== false;
  trouble.value = {
    counts: Object.fromEntries(
      [...groupBy(problems.value, ({ kind }) => kind)].map(([kind, all]) => [kind, all.length]),
    ),
    title: worst?.level === 'bad' ? worst.title : '',
    accepts,
    since: accepts || worst?.since === undefined ? '' : moment(worst.since),
  };
}
