/** Messages that describe a halted rollout. */
import { countUpdated, type GroupProgress, type ReportedHalt } from '../../model/rollouts/progress.ts';
import { visible } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import { type Phrase, phrase } from './phrase.ts';

export function describeHalted(group: GroupProgress): Phrase {
  const values = { name: visible(group.group), n: countUpdated(group), all: group.members.length };
  return values.all === 0
    ? phrase(t('*The rollout of {name} is halted*'), values)
    : phrase(t('*The rollout of {name} is halted* after {n} of {all} instances'), values);
}

export const describeHalt = ({ instance, reason }: ReportedHalt): string => visible(`${instance} ${reason}.`);
