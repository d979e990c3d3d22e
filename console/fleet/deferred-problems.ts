/** Detects the problems whose code is excluded from the initial bundle: halted rollouts and agent problems. */
import { effect } from '@preact/signals';
import { findTeamProblems } from '../../model/fleet/node-problems.ts';
import type { NodeStatus } from '../../model/fleet/node-status.ts';
import type { GroupProgress } from '../../model/rollouts/progress.ts';
import { fromText, visible } from '../store/bytes.ts';
import { mayRead } from '../store/permissions.ts';
import { t } from '../text/text.ts';
import { isDeferredKnown } from './coverage.ts';
import { phrase, plain } from './phrase.ts';
import { deferredProblems, ended, type Problem } from './problems.ts';
import { describeHalt, describeHalted } from './rollout-text.ts';
import { areRolloutsKnown, followRollouts, rollouts } from './rollouts.ts';
import { nodes } from './services.ts';

export function followDeferredProblems(): () => void {
  const leave = followRollouts();
  const end = effect(() => {
    const found = [...rollouts.value.flatMap(findHalt), ...nodes.value.flatMap(findAgentProblems)];
    if (found.length + deferredProblems.peek().length > 0) deferredProblems.value = found;
    isDeferredKnown.value = areRolloutsKnown.value;
  });
  return () => {
    end();
    leave();
  };
}

function findHalt(group: GroupProgress): Problem[] {
  if (group.halts.length === 0) return [];
  const sentence = describeHalted(group);
  return [
    {
      kind: 'rollout',
      level: 'bad',
      subject: visible(group.prefix),
      since: undefined,
      title: plain(sentence.filter(({ marked }) => marked)),
      sentence: ended(sentence),
      why: group.halts.map(describeHalt).join(' '),
      link: ['releases', fromText(group.prefix)],
    },
  ];
}

function findAgentProblems(node: NodeStatus): Problem[] {
  const { name } = node;
  return findTeamProblems(node, (prefix) => mayRead(fromText(prefix))).map(({ subject, reason }) => {
    const sentence = phrase(t('*The agent on {name} has a problem* with {subject}'), {
      name,
      subject: visible(subject),
    });
    const common = {
      kind: 'node',
      level: 'warn',
      subject: name,
      since: undefined,
      link: ['nodes', fromText(name)],
    } as const;
    return { ...common, title: plain(sentence), sentence: ended(sentence), why: visible(reason) };
  });
}
