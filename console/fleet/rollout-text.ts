/** Messages that describe a halted rollout. */
import { countUpdatedMembers, type GroupProgress, type ReportedHalt } from '../../model/rollouts/progress.ts';
import { escapeInvisible } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import { buildPhrase, type Phrase } from './phrase.ts';

export function describeHaltedRollout(group: GroupProgress): Phrase {
  const values = { name: escapeInvisible(group.group), n: countUpdatedMembers(group), all: group.members.length };
  return values.all === 0
    ? buildPhrase(t('*The rollout of {name} is halted*'), values)
    : buildPhrase(t('*The rollout of {name} is halted* after {n} of {all} instances'), values);
}

export const describeHalt = ({ instance, reason }: ReportedHalt): string => escapeInvisible(`${instance} ${reason}.`);
