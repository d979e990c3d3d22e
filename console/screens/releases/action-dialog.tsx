/** Confirmation dialog for a release action, with a preview of its changes. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import {
  applyChanges,
  getCurrentValues,
  type Plan,
  type PlannedChange,
  planPromotion,
  planRollback,
} from '../../../model/releases/plan.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { type Release, type ReleaseRecord, wasEverStable } from '../../../model/releases/release.ts';
import { getStableRelease } from '../../../model/releases/state.ts';
import { decodeValues, diffKeys } from '../../../model/releases/values.ts';
import { ErrorMessage } from '../../components/error-message.tsx';
import { FormDialog } from '../../components/form-dialog.tsx';
import { REASON_LENGTH_MAX, readFormText } from '../../components/form-fields.ts';
import {
  buildAbortCommands,
  buildPromoteCommands,
  buildPublishCommands,
  buildRepublishCommands,
  buildRollbackCommands,
  ROSTERCTL_ONLY,
} from '../../releases/commands.ts';
import { Differences } from '../../releases/differences.tsx';
import { preconditionFailed } from '../../releases/errors.ts';
import { formatKeys } from '../../releases/format.ts';
import { PauseWarning } from '../../releases/pause-warning.tsx';
import {
  abortCanary,
  describeFailedValues,
  type PublishProgress,
  promoteCanary,
  publishCurrentValues,
  rollBack,
} from '../../releases/publish.ts';
import { loadConfiguration, reader } from '../../releases/reader.ts';
import { describeSchemaViolation } from '../../releases/schema-check.ts';
import { type PromotionWarnings, readPromotionWarnings, readRollbackWarning } from '../../releases/warnings.ts';
import type { Bytes } from '../../store/bytes.ts';
import type { Commands } from '../../store/commands.ts';
import { state as connection } from '../../store/live.ts';
import { t } from '../../text/text.ts';

export type ReleaseActionRequest =
  | { readonly kind: 'promote' | 'abort' | 'rollback'; readonly release: number }
  /** Publishes the current keys. */
  | { readonly kind: 'record' };

export interface ActionDialogProps {
  readonly prefix: Bytes;
  readonly request: ReleaseActionRequest;
  readonly onClose: () => void;
}

/** A requested action, together with the records that it applies to. */
type Action = { readonly configuration: Configuration } & (
  | { readonly kind: 'record' }
  | { readonly kind: 'abort'; readonly release: number; readonly record: ReleaseRecord | undefined }
  | Transition
);

interface Transition {
  readonly kind: 'promote' | 'rollback';
  readonly configuration: Configuration;
  readonly target: Release;
  readonly warnings: readonly (string | undefined)[];
  readonly promotion?: PromotionWarnings;
  /** Names the failed release whose values a rollback would publish again. */
  readonly failure?: string | undefined;
}

/** If the plan has conflicts, the user can proceed only by forcing it, so `changes` comes from the forced plan. */
function planAction({ kind, configuration, target }: Transition): { plan: Plan; changes: readonly PlannedChange[] } {
  const planChanges = kind === 'promote' ? planPromotion : planRollback;
  const plan = planChanges(configuration, target.record);
  const { changes } = plan.conflicts.length === 0 ? plan : planChanges(configuration, target.record, { force: true });
  return { plan, changes };
}

async function loadAction(prefix: Bytes, request: ReleaseActionRequest): Promise<Action> {
  const configuration = await loadConfiguration(prefix);
  if (request.kind === 'record') return { kind: 'record', configuration };
  const { kind, release } = request;
  const record = await reader.readRelease(prefix, release);
  if (kind === 'abort') return { kind, configuration, release, record };
  if (record === undefined) throw preconditionFailed(t('Release {n} is missing or damaged.', { n: release }));
  const transition = { kind, configuration, target: { number: release, record }, warnings: [] };
  if (kind === 'promote') {
    const promotion = await readPromotionWarnings(configuration);
    return { ...transition, promotion, warnings: [promotion.finding, promotion.warning] };
  }
  const { changes } = planAction(transition);
  const failure = await describeFailedValues(configuration, changes);
  const known = await readRollbackWarning(configuration, transition.target);
  if (!wasEverStable(record)) return { ...transition, failure, warnings: [known] };
  // Nothing may block a rollback, not even an error during validation.
  const warning = await describeSchemaViolation(configuration, changes).catch((error: Error) => error.message);
  return { ...transition, failure, warnings: [failure === undefined ? known : undefined, warning] };
}

function getCommands(
  prefix: Bytes,
  request: ReleaseActionRequest,
  action: Action | undefined,
  form: FormData,
): Commands {
  const force = form.get('force') === 'on';
  switch (request.kind) {
    case 'record':
      return buildPublishCommands(prefix, readFormText(form, 'why'));
    case 'abort':
      return buildAbortCommands(prefix);
    case 'promote':
      return buildPromoteCommands(prefix, force || form.has('accept'));
    case 'rollback': {
      const isCopy = action?.kind === 'rollback' && !wasEverStable(action.target.record);
      return (isCopy ? buildRepublishCommands : buildRollbackCommands)(
        prefix,
        request.release,
        readFormText(form, 'why'),
        force,
      );
    }
  }
}

function runAction(action: Action, form: FormData, onProgress: (progress: PublishProgress) => void): Promise<void> {
  const { configuration } = action;
  switch (action.kind) {
    case 'record':
      return publishCurrentValues(configuration, readFormText(form, 'why'));
    case 'abort':
      return abortCanary(configuration, action.release, action.record);
    case 'promote':
      return promoteCanary(configuration, action.target, {
        force: form.has('force'),
        acceptsRejection: form.has('accept'),
      });
    case 'rollback':
      return rollBack(configuration, action.target, readFormText(form, 'why'), form.get('force') === 'on', onProgress);
  }
}

export function ActionDialog({ prefix, request, onClose }: ActionDialogProps): JSX.Element {
  const [action, setAction] = useState<Action>();
  const [error, setError] = useState<unknown>();
  const [progress, setProgress] = useState<PublishProgress>();
  const load = async () => {
    try {
      setAction(await loadAction(prefix, request));
      setError(undefined);
    } catch (reason) {
      setError(reason);
    }
  };
  // A loaded preview must not change while the user reviews it.
  useEffect(() => {
    if (action === undefined) void load();
  }, [connection.value]);
  const endsPause = action?.kind === 'rollback' && wasEverStable(action.target.record);
  const submit = async (form: FormData) => {
    try {
      if (action !== undefined) await runAction(action, form, setProgress);
    } catch (reason) {
      // Refresh the preview for the next attempt, which resumes an interrupted rollback.
      await load();
      throw reason;
    } finally {
      setProgress(undefined);
    }
  };
  const { kind } = request;
  const release = kind === 'record' ? 0 : request.release;
  const titles = {
    promote: t('Promote release {n} to all instances?', { n: release }),
    abort: t('Abort the canary of release {n}?', { n: release }),
    rollback: t('Roll back to release {n}?', { n: release }),
    record: t('Publish the current values as a new release?'),
  };
  const buttons = { promote: t('Promote'), abort: t('Abort canary'), rollback: t('Roll back'), record: t('Publish') };
  return (
    <FormDialog
      title={titles[kind]}
      button={buttons[kind]}
      waits={action === undefined || (action.kind === 'promote' && action.promotion?.finding !== undefined)}
      languages={ROSTERCTL_ONLY}
      commands={(form) => getCommands(prefix, request, action, form)}
      onSubmit={submit}
      onClose={onClose}
    >
      {error === undefined ? null : <ErrorMessage what={t('Failed to load the release.')} error={error} />}
      {/* Changing the key resets the checkbox, so that it never applies to drift that the user has not seen. */}
      {action === undefined ? null : <Preview key={action.configuration.revision} action={action} />}
      {action === undefined || endsPause ? null : <PauseWarning prefix={prefix} />}
      {kind === 'rollback' || kind === 'record' ? (
        <label>
          {t('Reason')}
          <input class="field" name="why" maxLength={REASON_LENGTH_MAX} required={kind === 'record'} placeholder=" " />
        </label>
      ) : null}
      {progress === undefined ? null : (
        <p class="rollback-progress" role="status">
          {t('Rolling back: {n} of {total} keys. Keep this page open.', { n: progress.written, total: progress.total })}
          <progress value={progress.written} max={progress.total} aria-hidden="true" />
        </p>
      )}
    </FormDialog>
  );
}

function Preview({ action }: { action: Action }): JSX.Element {
  const { configuration } = action;
  const { prefix } = configuration;
  if (action.kind === 'abort') {
    return (
      <p>
        {t('The canaries will return to release {n}, or to their previous values if its rollout is halted.', {
          n: getStableRelease(configuration),
        })}
      </p>
    );
  }
  const current = getCurrentValues(configuration);
  if (action.kind === 'record') {
    const stable = decodeValues(configuration.stable, prefix);
    return <Differences before={stable} after={current} prefix={prefix} keys={diffKeys(stable, current)} />;
  }
  const { record } = action.target;
  const { plan, changes } = planAction(action);
  const after = applyChanges(configuration, changes);
  const keys = changes.map(({ key }) => key);
  const planned = new Set(plan.changes.map(({ key }) => key));
  const overwritten = keys.filter((key) => !planned.has(key));
  const kept = diffKeys(after, decodeValues(record, prefix));
  return (
    <>
      <Differences before={current} after={after} prefix={prefix} keys={keys} />
      {kept.length === 0 ? null : <p>{t('The drift in {keys} is kept.', { keys: formatKeys(kept, prefix) })}</p>}
      {action.warnings
        .filter((why) => why !== undefined)
        .map((why) => (
          <p key={why} class="warn" role="alert">
            {t('Warning: {why}', { why })}
          </p>
        ))}
      {action.promotion?.rejection === undefined ? null : (
        <label class="tick">
          <input type="checkbox" name="accept" required />
          {t('Promote although {failure}', { failure: action.promotion.rejection })}
        </label>
      )}
      {action.failure === undefined ? null : (
        <label class="tick">
          <input type="checkbox" name="force" required />
          {t('{failure} Publish them anyway.', { failure: action.failure })}
        </label>
      )}
      {plan.conflicts.length === 0 ? null : (
        <label class="tick">
          <input type="checkbox" name="force" required />
          {t('Also overwrite drifted keys: {keys}', { keys: formatKeys(overwritten, prefix) })}
        </label>
      )}
    </>
  );
}
