/** Shows a prefix's pause, its unfinished rollouts, and any groups with unhealthy instances. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ReleaseState } from '../../../model/releases/state.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import { type GroupProgress, isRollingOut } from '../../../model/rollouts/progress.ts';
import { PhraseText } from '../../fleet/problem-banner.tsx';
import { describePause, explainStops } from '../../fleet/rollout-text.ts';
import { rollouts } from '../../fleet/rollouts.ts';
import { usePause } from '../../releases/use-pause.ts';
import { escapeInvisible, fromText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { type Control, ControlDialog, mayControl, UnpausableMembers } from './control-dialog.tsx';
import { type Controls, type Rollback, StopActions } from './stop-actions.tsx';
import { countUpdated, listTargetRows } from './summary.ts';
import type { ReportsWithRows } from './use-rows.ts';

interface Props {
  readonly state: ReleaseState;
  readonly reports: ReportsWithRows;
  readonly rollback?: Rollback | undefined;
}

const needsAttention = (group: GroupProgress): boolean =>
  group.halts.length + group.crashes.length > 0 ||
  isRollingOut(group) ||
  group.members.some(({ state }) => state === 'unhealthy');

export function Rollouts({ state, reports, rollback }: Props): JSX.Element {
  const { prefix } = state;
  const { groups, rows } = reports;
  const [control, setControl] = useState<Control>();
  const pause = usePause(prefix);
  const shown = groups.filter(needsAttention);
  // A pause that holds back a change is shown with the group.
  const isIdlePause = pause && !groups.some(({ halts }) => halts.some((halt) => halt.pause?.prefix === pause.prefix));
  const obeysPause = ({ records }: GroupProgress): boolean =>
    state.kind !== 'unreleased' ||
    records.some(({ stamps }) => Object.keys(stamps).some((range) => fromText(range) === prefix));
  const isPausable = (group: GroupProgress): boolean =>
    isRollingOut(group) && group.halts.length === 0 && obeysPause(group);
  const renderButton = (kind: Control, label: string) =>
    mayControl(prefix) ? (
      <div class="acts">
        <button type="button" class="btn" onClick={() => setControl(kind)}>
          {label}
        </button>
      </div>
    ) : null;
  return (
    <>
      {shown.length > 0 || isIdlePause ? (
        <section class="rollouts" aria-label={t('Rollouts')}>
          {isIdlePause ? (
            <div>
              <h2 class="warn">{t('Rollouts are paused')}</h2>
              <p>{describePause(pause)}</p>
              <p>{t('Instances that take turns apply no changes until you resume or roll back.')}</p>
              {renderButton('resume', t('Resume…'))}
            </div>
          ) : null}
          {shown.map((group) => (
            <Rollout
              key={`${group.prefix} ${group.group}`}
              group={group}
              rows={listTargetRows(state, group, rows)}
              controls={{ state, rollback, ask: setControl }}
            />
          ))}
          {pause === undefined && shown.some(isPausable) ? renderButton('pause', t('Pause…')) : null}
          {pause === undefined ? null : <UnpausableMembers groups={groups} prefix={pause.prefix} />}
        </section>
      ) : null}
      {control === undefined ? null : (
        <ControlDialog prefix={prefix} control={control} reports={reports} onClose={() => setControl(undefined)} />
      )}
    </>
  );
}

/** Under a shared prefix, members report a halt without its causes, which the user may be able to read elsewhere. */
function withHaltRecords(group: GroupProgress): GroupProgress {
  const whole = rollouts.value.find((each) => each.prefix === group.prefix && each.group === group.group);
  const halts = group.halts.map((halt) =>
    halt.record === undefined ? (whole?.halts.find(({ revision }) => revision === halt.revision) ?? halt) : halt,
  );
  return { ...group, halts };
}

function Rollout({
  group,
  rows,
  controls,
}: {
  group: GroupProgress;
  rows: readonly Row[];
  controls: Controls;
}): JSX.Element {
  const stops = explainStops(withHaltRecords(group));
  const values = { name: escapeInvisible(group.group), n: countUpdated(rows), all: rows.length };
  const hasOtherCause = group.halts.some((halt) => halt.hasOtherCause);
  const isBehind = !hasOtherCause && group.records.some(({ runs, release }) => runs === undefined || runs !== release);
  const progress = values.all === 0 ? null : <progress value={values.n} max={values.all} aria-label={values.name} />;
  if (stops.length === 0) {
    const healthy = rows.filter(({ member }) => member?.state === 'current').length;
    return (
      <div>
        <h2>
          {isRollingOut(group)
            ? t('Rolling out {name}: {n} of {all} instances updated', values)
            : t('{name}: {n} of {all} instances healthy', { ...values, n: healthy })}
        </h2>
        {progress}
      </div>
    );
  }
  return (
    <>
      {stops.map((stop, index) => (
        <div key={index} class="halted">
          <h2>
            <PhraseText phrase={stop.headline} />{' '}
            {index === 0 && values.all > 0 ? <small>{t('{n} of {all} instances updated', values)}</small> : null}
          </h2>
          {index === 0 ? progress : null}
          {stop.details.map((text) => (
            <p key={text}>{text}</p>
          ))}
          <StopActions stop={stop} isBehind={isBehind} controls={controls} />
        </div>
      ))}
    </>
  );
}
