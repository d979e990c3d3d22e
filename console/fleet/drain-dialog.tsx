/** The dialog for a drain, a resume or a weight change. It writes only the plan that the user has reviewed. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ErrorMessage } from '../components/error-message.tsx';
import { FormDialog, type FormDialogProps } from '../components/form-dialog.tsx';
import type { Commands } from '../store/commands.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { ResponseError } from '../store/session.ts';
import { t } from '../text/text.ts';
import { type DrainPlan, type DrainSnapshot, readDrainSnapshot } from './drain-review.ts';

export interface DrainReview extends DrainPlan {
  /** Sentences about additional consequences. */
  readonly notes: readonly string[];
  /** Why the action is not possible. */
  readonly rejection?: string | undefined;
  /** Text that the user must type, which stands in for `--force`. */
  readonly typed?: string | undefined;
}

interface DrainDialogProps extends Pick<FormDialogProps, 'title' | 'button' | 'languages' | 'onClose'> {
  /** Undefined if the action concerns all services. */
  readonly service?: string;
  readonly isDestructive: boolean;
  readonly review: (snapshot: DrainSnapshot) => DrainReview;
  readonly commands: (review: DrainReview | undefined, reason: string, snapshot: DrainSnapshot | undefined) => Commands;
  readonly focusesReason?: boolean;
  readonly children?: ComponentChildren;
}

/** Maximum reason length in characters, chosen to stay within the store's byte limit. */
const REASON_LENGTH_MAX = 120;
/** A transaction also fails when an unrelated override changes, which leaves the review as it is. */
const ATTEMPTS_MAX = 5;

const fingerprint = ({ results, outages, notes, rejection, typed }: DrainReview): string =>
  JSON.stringify([results, outages, notes, rejection, typed]);

export function DrainDialog(props: DrainDialogProps): JSX.Element {
  const { service, review, commands, isDestructive, focusesReason = true, children, ...dialog } = props;
  const [snapshot, setSnapshot] = useState<DrainSnapshot>();
  const [error, setError] = useState<unknown>();
  const [reason, setReason] = useState('');
  const [confirmation, setConfirmation] = useState('');
  useEffect(() => void readDrainSnapshot(service).then(setSnapshot, setError), [service]);
  const shown = snapshot && review(snapshot);
  const { outages = [], notes = [], rejection, typed } = shown ?? {};
  const submit = async (): Promise<void> => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const current = await readDrainSnapshot(service);
      const plan = review(current);
      if (fingerprint(plan) !== fingerprint(shown!)) {
        setSnapshot(current);
        setConfirmation('');
        break;
      }
      if (plan.writes.length === 0 || (await new ConsoleStore(reason.trim()).commit(plan))) return;
    }
    throw new ResponseError(412, {
      error: t('The instances have changed since you opened this dialog. Review the action again.'),
    });
  };
  return (
    <FormDialog
      {...dialog}
      isDestructive={isDestructive || outages.length > 0}
      waits={shown === undefined || rejection !== undefined || (typed !== undefined && confirmation !== typed)}
      commands={() => commands(shown, reason.trim(), snapshot)}
      onSubmit={submit}
    >
      {children}
      {error === undefined ? null : <ErrorMessage what={t('Failed to load services.')} error={error} />}
      {shown === undefined && error === undefined ? <p class="soft">{t('Loading…')}</p> : null}
      {(rejection === undefined ? notes : []).map((note) => (
        <p key={note} class="soft named">
          {note}
        </p>
      ))}
      {rejection === undefined && outages.length === 0 ? null : (
        <p class="warn named" role="alert">
          {rejection ?? t('No healthy instance of {name} will remain in use.', { name: outages.join(t(', ')) })}
        </p>
      )}
      <label class="typed">
        {t('Reason')}
        <input
          class="field"
          value={reason}
          maxLength={REASON_LENGTH_MAX}
          autofocus={focusesReason}
          onInput={(event) => setReason(event.currentTarget.value)}
        />
      </label>
      {typed === undefined || rejection !== undefined ? null : (
        <label class="typed">
          {t('Type {text} to confirm', { text: typed })}
          <input
            class="field mono"
            value={confirmation}
            onInput={(event) => setConfirmation(event.currentTarget.value)}
          />
        </label>
      )}
    </FormDialog>
  );
}
