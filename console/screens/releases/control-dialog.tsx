/** Confirmation dialog that pauses or resumes a prefix's rollouts, or overrides a blocked rollout. */
import type { JSX } from 'preact';
import { formatPauseKey } from '../../../model/releases/key-layout.ts';
import type { Reports } from '../../../model/rollout-status/rows.ts';
import { listPauseIgnorers } from '../../../model/rollout-status/unpausable.ts';
import { isAcceptedByResume } from '../../../model/rollout-status/warnings.ts';
import { formatResumeKey } from '../../../model/rollouts/controls.ts';
import { pauseRollouts, resumeRollouts } from '../../../model/rollouts/operations.ts';
import { listUnpacedSubscribers } from '../../../model/rollouts/progress.ts';
import { FormDialog } from '../../components/form-dialog.tsx';
import { recheckHalts } from '../../fleet/rollouts.ts';
import { buildPauseCommands, buildResumeCommands, ROSTERCTL_ONLY } from '../../releases/commands.ts';
import { preconditionFailed } from '../../releases/errors.ts';
import { getAuthor } from '../../releases/publish.ts';
import { readGroups } from '../../releases/warnings.ts';
import { type Bytes, toDisplayText, toText } from '../../store/bytes.ts';
import { ConsoleStore } from '../../store/model-store.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { t } from '../../text/text.ts';
import { formatNames } from './summary.ts';

export type Control = 'pause' | 'resume' | 'override';

export const mayControl = (prefix: Bytes): boolean =>
  mayWriteKey(formatPauseKey(prefix)) && mayWriteKey(formatResumeKey(prefix));

const listAcceptedHalts = (groups: Reports['groups']): number[] =>
  groups.flatMap(({ halts }) => halts.filter(isAcceptedByResume).map(({ revision }) => revision));

interface Props {
  readonly prefix: Bytes;
  readonly control: Control;
  readonly reports: Reports;
  readonly onClose: () => void;
}

export function ControlDialog({ prefix, control, reports, onClose }: Props): JSX.Element {
  const force = control === 'override';
  const values = { prefix: toDisplayText(prefix) };
  const [title, button, effect] = (
    {
      pause: [
        t('Pause the rollouts of {prefix}?', values),
        t('Pause'),
        t('Restarts in progress finish. No other instance restarts for a change until you resume or roll back.'),
      ],
      resume: [
        t('Resume the rollouts of {prefix}?', values),
        t('Resume'),
        t('The remaining instances restart with the current values. An instance that failed retries last.'),
      ],
      override: [
        t('Restart although too few instances are serving?'),
        t('Restart anyway'),
        t(
          'The override applies to the current change of every blocked group of {prefix}. It also ends any pause or halt of that prefix.',
          values,
        ),
      ],
    } as const
  )[control];
  const accepted = control === 'pause' ? [] : listAcceptedHalts(reports.groups);
  const submit = async () => {
    const unseen =
      control === 'pause' ? [] : listAcceptedHalts(await readGroups(prefix)).filter((id) => !accepted.includes(id));
    if (unseen.length > 0) throw preconditionFailed(t('The configuration has changed. Review it and try again.'));
    const store = new ConsoleStore();
    await (control === 'pause' ? pauseRollouts(store, prefix, getAuthor()) : resumeRollouts(store, prefix, { force }));
    recheckHalts();
  };
  const unpaced = control === 'pause' ? listUnpacedSubscribers(reports.subscribers, reports.groups) : [];
  return (
    <FormDialog
      title={title}
      button={button}
      isDestructive={force}
      languages={ROSTERCTL_ONLY}
      commands={() => (control === 'pause' ? buildPauseCommands(prefix) : buildResumeCommands(prefix, force))}
      onSubmit={submit}
      onClose={onClose}
    >
      {force ? (
        <p class="bad">
          {t('This can cause an outage or a loss of quorum: instances restart even if no other instance is serving.')}
        </p>
      ) : null}
      <p>{effect}</p>
      {accepted.length === 0 ? null : (
        <p class="warn">{t('Failing requests then no longer halt this change, so it can reach every instance.')}</p>
      )}
      {control === 'pause' ? <UnpausableMembers groups={reports.groups} prefix={toText(prefix) ?? ''} /> : null}
      {unpaced.length === 0 ? null : (
        <p class="warn">
          {t('These instances take no turns, and still get every change at once: {names}', {
            names: formatNames(unpaced),
          })}
        </p>
      )}
    </FormDialog>
  );
}

export function UnpausableMembers({
  groups,
  prefix,
}: Pick<Reports, 'groups'> & { readonly prefix: string }): JSX.Element | null {
  const members = listPauseIgnorers(groups, prefix).map((name) => ({ name }));
  return members.length === 0 ? null : (
    <p class="warn">
      {t('These instances may not read the releases, and so ignore a pause: {names}', { names: formatNames(members) })}
    </p>
  );
}
