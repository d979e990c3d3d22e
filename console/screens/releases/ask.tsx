/** Confirms a release action, and shows what it changes. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { getCurrentValues, planChanges } from '../../../model/releases/plan.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import type { Release, ReleaseRecord } from '../../../model/releases/release.ts';
import { getStableRelease } from '../../../model/releases/state.ts';
import { decodeValues, diffKeys } from '../../../model/releases/values.ts';
import { textIn } from '../../parts/field-of.ts';
import { FormDialog } from '../../parts/form-dialog.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import { ONLY_ROSTERCTL, publishCommands } from '../../releases/commands.ts';
import { preconditionFailed } from '../../releases/errors.ts';
import { abortCanary, promoteCanary, publishEdits, rollBack } from '../../releases/publish.ts';
import { loadConfiguration, reader } from '../../releases/reader.ts';
import { type Bytes, shown } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { Differences } from './differences.tsx';

/** In characters, so that the reason stays within the store's limit in bytes. */
export const WHY_MAX = 170;

export type Question =
  | { readonly kind: 'promote' | 'abort' | 'rollback'; readonly release: number }
  /** Publishes the current keys. */
  | { readonly kind: 'record' };

export interface AskProps {
  readonly prefix: Bytes;
  readonly question: Question;
  readonly onClose: () => void;
}

/** A question with the records that it is about. */
type Action = { readonly configuration: Configuration } & (
  | { readonly kind: 'record' }
  | { readonly kind: 'abort'; readonly release: number; readonly record: ReleaseRecord | undefined }
  | { readonly kind: 'promote' | 'rollback'; readonly target: Release }
);

async function loadAction(prefix: Bytes, question: Question): Promise<Action> {
  const configuration = await loadConfiguration(prefix);
  if (question.kind === 'record') return { kind: 'record', configuration };
  const { kind, release } = question;
  const record = await reader.readRelease(prefix, release);
  if (kind === 'abort') return { kind, configuration, release, record };
  if (record === undefined) throw preconditionFailed(t('Release {n} is missing or damaged.', { n: release }));
  return { kind, configuration, target: { number: release, record } };
}

function runAction(action: Action, form: FormData): Promise<void> {
  const { configuration } = action;
  switch (action.kind) {
    case 'record':
      return publishEdits(configuration, new Map(), textIn(form, 'why'));
    case 'abort':
      return abortCanary(configuration, action.release, action.record);
    case 'promote':
      return promoteCanary(configuration, action.target, form.get('force') === 'on');
    case 'rollback':
      return rollBack(configuration, action.target, textIn(form, 'why'), form.get('force') === 'on');
  }
}

export function Ask({ prefix, question, onClose }: AskProps): JSX.Element {
  const [action, setAction] = useState<Action>();
  const [error, setError] = useState<unknown>();
  useEffect(() => void loadAction(prefix, question).then(setAction, setError), []);
  const { kind } = question;
  const release = kind === 'record' ? 0 : question.release;
  const titles = {
    promote: t('Promote release {n} to all instances?', { n: release }),
    abort: t('Abort the canary of release {n}?', { n: release }),
    rollback: t('Roll back to release {n}?', { n: release }),
    record: t('Publish the current values as a new release?'),
  };
  const buttons = { promote: t('Promote'), abort: t('Abort canary'), rollback: t('Roll back'), record: t('Publish') };
  const stable = action === undefined ? 0 : getStableRelease(action.configuration);
  return (
    <FormDialog
      title={titles[kind]}
      button={buttons[kind]}
      waits={action === undefined}
      languages={ONLY_ROSTERCTL}
      commands={(form) => {
        const place = kind === 'record' ? undefined : kind === 'abort' ? stable : release;
        return publishCommands(prefix, place, textIn(form, 'why'), form.get('force') === 'on');
      }}
      onSubmit={async (form) => action && runAction(action, form)}
      onClose={onClose}
    >
      {error === undefined ? null : <Wrong what={t('Failed to load the release.')} error={error} />}
      {action === undefined ? null : <Preview action={action} />}
      {kind === 'rollback' || kind === 'record' ? (
        <label>
          {t('Reason')}
          <input class="field" name="why" maxLength={WHY_MAX} required={kind === 'record'} placeholder=" " />
        </label>
      ) : null}
    </FormDialog>
  );
}

function Preview({ action }: { action: Action }): JSX.Element {
  const { configuration } = action;
  const { prefix } = configuration;
  if (action.kind === 'abort') {
    return <p>{t('All instances will run release {n}.', { n: getStableRelease(configuration) })}</p>;
  }
  const current = getCurrentValues(configuration);
  if (action.kind === 'record') {
    const stable = decodeValues(configuration.stable, prefix);
    return <Differences before={stable} after={current} prefix={prefix} keys={diffKeys(stable, current)} />;
  }
  const { record } = action.target;
  const plan = planChanges(configuration, record);
  const force = plan.conflicts.length > 0;
  const keys = planChanges(configuration, record, { force }).changes.map(({ key }) => key);
  const reverted = keys.filter((key) => !plan.changes.some((change) => change.key === key));
  return (
    <>
      <Differences before={current} after={decodeValues(record, prefix)} prefix={prefix} keys={keys} />
      {force ? (
        <label class="tick">
          <input type="checkbox" name="force" required />
          {t('Also overwrite drifted keys: {keys}', {
            keys: reverted.map((key) => shown(key.slice(prefix.length))).join(', '),
          })}
        </label>
      ) : null}
    </>
  );
}
