/** The problems of rollouts and configurations, in words. */
import { groupBy } from '../../model/grouping.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { formatList, t } from '../text/text.ts';
import { buildPhrase } from './phrase.ts';
import { type FleetProblem, type ProblemOf, selectProblems, standFor, toHeadline, toSentence } from './problem-text.ts';
import { explainStops } from './rollout-text.ts';

type RolloutSource = ProblemOf<'halted' | 'blocked' | 'crashing' | 'member'>;

const classify = (problem: RolloutSource): string =>
  problem.kind === 'halted' && problem.halt.pause !== undefined ? 'paused' : problem.kind;

/** The tracks and instances of one group can stop for the same reason, and then share a sentence. */
export function describeRolloutProblems(all: readonly RolloutSource[]): FleetProblem[] {
  return [...groupBy(all, ({ group }) => group)].flatMap(([group, own]) => {
    const stops = explainStops(group);
    return [...groupBy(own, classify)].map(([kind, sources]): FleetProblem => {
      const { headline, details } = stops.findLast((stop) => stop.kind === kind) ?? {
        headline: buildPhrase(t('*Instances of {name} are unhealthy*'), { name: escapeInvisible(group.group) }),
        details: [describeMembers(selectProblems(sources, 'member'))],
      };
      return { ...standFor(sources), ...toHeadline(headline), ...locate(group.prefix), why: details.join(' ') };
    });
  });
}

function describeMembers(problems: readonly ProblemOf<'member'>[]): string {
  const names = formatList(problems.map(({ member }) => member.instance));
  const cause = problems.flatMap(({ member }) => member.reason ?? member.check ?? [])[0];
  return escapeInvisible(cause === undefined ? names : t('{what}: {why}', { what: names, why: cause }));
}

export const describeDeletionProblem = (problem: ProblemOf<'deletion'>): FleetProblem => ({
  ...standFor([problem]),
  ...toHeadline(buildPhrase(t('*The configuration {name} was deleted*'), { name: escapeInvisible(problem.prefix) })),
  ...locate(problem.prefix),
  why: toSentence(escapeInvisible(problem.reason)),
});

const locate = (prefix: string): Pick<FleetProblem, 'kind' | 'subject' | 'link'> => ({
  kind: 'rollout',
  subject: escapeInvisible(prefix),
  link: ['releases', fromText(prefix)],
});
