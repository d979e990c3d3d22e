/** Shows the in-progress and halted rollouts under a prefix, and any groups with unhealthy instances. */
import type { JSX } from 'preact';
import { countUpdatedMembers, type GroupProgress, isRollingOut } from '../../../model/rollouts/progress.ts';
import type { MemberState } from '../../../model/rollouts/records.ts';
import { PhraseText } from '../../fleet/problem-banner.tsx';
import { describeHalt, describeHaltedRollout } from '../../fleet/rollout-text.ts';
import { rollouts } from '../../fleet/rollouts.ts';
import { buildResumeCommands } from '../../releases/commands.ts';
import { type Bytes, escapeInvisible, fromText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { formatNames } from './summary.ts';

const listMembersInState = ({ members }: GroupProgress, wanted: MemberState) =>
  members.filter(({ state }) => state === wanted).map(({ instance }) => ({ name: escapeInvisible(instance) }));

export function Rollouts({ prefix }: { prefix: Bytes }): JSX.Element | null {
  // A group that only shares the prefix belongs to another prefix.
  const shown = rollouts.value.filter(
    (group) =>
      (fromText(group.prefix).startsWith(prefix) || group.records.some(({ stamps }) => readsPrefix(stamps, prefix))) &&
      (group.halts.length > 0 || isRollingOut(group) || listMembersInState(group, 'unhealthy').length > 0),
  );
  if (shown.length === 0) return null;
  return (
    <section class="rollouts" aria-label={t('Rollouts')}>
      {shown.map((group) => (
        <Rollout key={`${group.prefix} ${group.group}`} group={group} />
      ))}
    </section>
  );
}

const readsPrefix = (stamps: object, prefix: Bytes): boolean =>
  Object.keys(stamps).some((range) => fromText(range).startsWith(prefix));

function Rollout({ group }: { group: GroupProgress }): JSX.Element {
  const { halts, members } = group;
  const isHalted = halts.length > 0;
  const values = { name: escapeInvisible(group.group), n: countUpdatedMembers(group), all: members.length };
  const text = isRollingOut(group)
    ? t('Rolling out {name}: {n} of {all} instances updated', values)
    : t('{name}: {n} of {all} instances healthy', values);
  const [restarting, unhealthy] = [listMembersInState(group, 'restarting'), listMembersInState(group, 'unhealthy')];
  return (
    <div class={isHalted ? 'halted' : ''}>
      <h2>{isHalted ? <PhraseText phrase={describeHaltedRollout(group)} /> : text}</h2>
      {values.all === 0 ? null : <progress value={values.n} max={values.all} aria-label={values.name} />}
      {halts.map((halt) => (
        <p key={halt.revision}>{describeHalt(halt)}</p>
      ))}
      {restarting.length === 0 ? null : <p>{t('Restarting: {names}', { names: formatNames(restarting) })}</p>}
      {unhealthy.length === 0 ? null : <p>{t('Unhealthy: {names}', { names: formatNames(unhealthy) })}</p>}
      {isHalted ? (
        <p>
          {t('Fix the change or roll it back. To continue despite the failure, run:')}
          <code>{buildResumeCommands(fromText(group.prefix)).rosterctl}</code>
        </p>
      ) : null}
    </div>
  );
}
