/** The problems of nodes, in words. */
import { groupBy } from '../../model/grouping.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { pluralize, t } from '../text/text.ts';
import { buildPhrase } from './phrase.ts';
import { type FleetProblem, type ProblemOf, selectProblems, standFor, toHeadline } from './problem-text.ts';
import { describeStaleness } from './summaries.ts';

type NodeSource = ProblemOf<'unreachable' | 'stale' | 'agent'>;

export function describeNodeProblems(all: readonly NodeSource[]): FleetProblem[] {
  const stale = groupBy(selectProblems(all, 'stale'), ({ node }) => node.name);
  return [
    ...selectProblems(all, 'unreachable').map((problem) => {
      const { name, hadInstances, processes } = problem.node;
      const hasRenderer = processes.some(({ role, state }) => role === 'renderer' && state === 'unreachable');
      return describe(name, [problem], t('*Node {name} is unreachable*'), [
        ...(hadInstances === 0 ? [] : [pluralize(hadInstances, 'It had {n} instance.', 'It had {n} instances.')]),
        ...(hasRenderer ? [t('Its files may be out of date.')] : []),
      ]);
    }),
    ...[...stale].map(([name, own]) => {
      const details = own.map(({ staleness }) => describeStaleness(staleness));
      return describe(name, own, t('*{name} is serving stale data*'), details);
    }),
    ...selectProblems(all, 'agent').map((problem) => {
      const [subject, reason] = [escapeInvisible(problem.report.subject), escapeInvisible(problem.report.reason)];
      const text = t('*The agent on {name} has a problem* with {subject}');
      return describe(problem.node.name, [problem], text, [reason], { subject });
    }),
  ];
}

const describe = (
  name: string,
  sources: readonly NodeSource[],
  text: string,
  details: readonly string[],
  values: { readonly subject?: string } = {},
): FleetProblem => ({
  ...standFor(sources),
  ...toHeadline(buildPhrase(text, { name, ...values })),
  kind: 'node',
  subject: name,
  link: ['nodes', fromText(name)],
  why: details.join(' '),
});
