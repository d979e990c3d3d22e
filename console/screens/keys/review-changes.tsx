/** The review step before a save: the diff, the affected files and the reason for the change. */
import type { JSX, RefObject } from 'preact';
import { DiffView, formatDiffStats, useDiff } from '../../components/diff-view.tsx';
import { REASON_LENGTH_MAX } from '../../components/form-fields.ts';
import { getFileName, type RenderedFile } from '../../fleet/files.ts';
import type { EditorDraft } from '../../store/drafts.ts';
import { formatTime as clock, t } from '../../text/text.ts';
import { AudiencePicker } from '../../writes/audience-picker.tsx';
import type { PendingWrite } from '../../writes/use-write.ts';
import { formatUniqueList, useDependentFiles } from './key-readers.ts';
import { findVersionAt, type OpenKey } from './open-key.ts';

export interface ReviewChangesProps {
  readonly open: OpenKey;
  readonly draft: EditorDraft;
  readonly before: string;
  /** The reason field, which receives focus from the editor. */
  readonly why: RefObject<HTMLInputElement | null>;
  readonly write: PendingWrite;
  readonly isSaving: boolean;
  readonly isValid: boolean;
  readonly onSave: () => void;
  readonly onDiscard: () => void;
}

export function ReviewChanges(props: ReviewChangesProps): JSX.Element {
  const { open, draft, before, why, write, isSaving, isValid, onSave, onDiscard } = props;
  const isEnabled = isValid && !isSaving && !write.isBlocked;
  const change = useDiff(before, draft.text);
  const pair = open.pair.value;
  const since = findVersionAt(open, 0)?.change.time;
  return (
    <section class="part before" aria-label={t('Review changes')}>
      <h2>
        {t('Review changes')} {change === undefined ? null : <small>{formatDiffStats(change)}</small>}
      </h2>
      <DiffView change={change} label={t('Changes')} />
      <AffectedFiles open={open} />
      <AudiencePicker
        write={write}
        onChange={(audience) => open.setDraft({ ...(open.draft.value ?? draft), audience })}
      />
      <form
        class="acts"
        onSubmit={(event) => {
          event.preventDefault();
          if (isEnabled) onSave();
        }}
        onKeyDown={(event) => {
          if (event.key !== 's' || !(event.ctrlKey || event.metaKey)) return;
          event.preventDefault();
          event.currentTarget.requestSubmit();
        }}
      >
        <input
          ref={why}
          class="field why"
          placeholder={t('Reason')}
          aria-label={t('Reason')}
          maxLength={REASON_LENGTH_MAX}
          required={write.isRelease}
          value={draft.why}
          onInput={(event) => open.setDraft({ ...(open.draft.value ?? draft), why: event.currentTarget.value })}
        />
        <button type="submit" class="btn main" disabled={!isEnabled} aria-busy={isSaving}>
          {isSaving ? t('Saving…') : write.isRelease ? t('Publish') : pair === undefined ? t('Create') : t('Save')}
        </button>
        <button type="button" class="btn" onClick={onDiscard}>
          {t('Discard')}
        </button>
      </form>
      <p class="foot soft">
        {pair === undefined
          ? t('The key is created only if it does not already exist.')
          : since === undefined
            ? t('The value is saved only if the key is still at revision {n}.', { n: pair.modRevision })
            : t('The value is saved only if the key has not changed since {time}.', { time: clock(since) })}
      </p>
    </section>
  );
}

/**
 * Summarizes the affected files: `This change updates payments.env on web-1 and web-2, then reloads nginx and HAProxy.`
 */
function AffectedFiles({ open }: { open: OpenKey }): JSX.Element | null {
  const files = useDependentFiles(open.key);
  if (files.length === 0) return null;
  const byName = new Map<string, RenderedFile[]>();
  for (const file of files) byName.set(getFileName(file), [...(byName.get(getFileName(file)) ?? []), file]);
  const written = [...byName].map(([name, group]) =>
    t('{file} on {hosts}', { file: name, hosts: formatUniqueList(group.map(({ host }) => host)) }),
  );
  const programs = files.flatMap(({ program }) => program ?? []);
  return (
    <p class="then">
      {programs.length === 0
        ? t('This change updates {files}.', { files: formatUniqueList(written) })
        : t('This change updates {files}, then reloads {programs}.', {
            files: formatUniqueList(written),
            programs: formatUniqueList(programs),
          })}
    </p>
  );
}
