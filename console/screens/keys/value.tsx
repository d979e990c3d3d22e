/** The value editor, with line authorship, a diff of unsaved changes, and both sides of a conflict. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { Editor, type EditorControl } from '../../components/editor.tsx';
import { WriteError } from '../../components/error-message.tsx';
import {
  detectFormat,
  findCommonFormat,
  findJsonError,
  fromEditorText,
  toEditorText,
  type ValueFormat,
} from '../../components/format.ts';
import { findYamlErrorLine } from '../../components/parse-settings.ts';
import { buildHref, navigate, route } from '../../routing/route.ts';
import { reconcileDraft } from '../../store/draft.ts';
import { planLease } from '../../store/lease-plan.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { type Audience, isCanaryAudience } from '../../store/reviewed-edit.ts';
import { t } from '../../text/text.ts';
import type { PendingWrite } from '../../writes/use-write.ts';
import { Compare } from './compare.tsx';
import { Conflict } from './conflict.tsx';
import { useLineNotes } from './line-notes.ts';
import type { OpenKey } from './open-key.ts';
import { ReviewChanges } from './review-changes.tsx';
import { ValueStatusBar } from './value-status-bar.tsx';

export function Value({ open, write }: { open: OpenKey; write: PendingWrite }): JSX.Element {
  const pair = open.pair.value;
  const draft = open.draft.value;
  const guessed = useFormat(open);
  const [picked, pick] = useState<ValueFormat>();
  const [error, setError] = useState<unknown>();
  const [isConfirming, setIsConfirming] = useState(false);
  const [isConfirmingLease, setIsConfirmingLease] = useState(false);
  const [isSaving, setIsSaving] = useState(false);
  /** The choice of a draft that ended because its text passed through the stored value. */
  const lastAudience = useRef<Audience>(undefined);
  const reasonInput = useRef<HTMLInputElement>(null);
  const editor = useRef<EditorControl>(null);
  const format = (draft?.format as ValueFormat | undefined) ?? (guessed === 'hex' ? guessed : (picked ?? guessed));
  // Undefined if another user has written binary data, which conflicts with the draft.
  const stored = useMemo(
    () =>
      findCommonFormat(format, pair?.value ?? '') === format ? toEditorText(pair?.value ?? '', format) : undefined,
    [pair, format],
  );
  const text = draft?.text ?? stored ?? '';
  const notes = useLineNotes(open, text, format);
  const problem = useMemo(() => findSyntaxError(text, format), [text, format]);
  const changed = draft !== undefined && (pair === undefined || text !== stored);
  const isOutdated = draft !== undefined && draft.base?.modRevision !== pair?.modRevision;
  const conflict = isOutdated && changed;
  useEffect(() => {
    if (draft === undefined) return setError(undefined);
    const isUndone = !changed && !isOutdated && !isSaving && error === undefined && draft.sent !== undefined;
    const next = isUndone ? undefined : reconcileDraft(draft, pair, stored);
    if (next === draft) return;
    editor.current?.flush();
    if (open.draft.value === draft) open.setDraft(next);
  }, [draft, pair, isSaving, error]);

  const save = async ({ withoutLease = false } = {}) => {
    if (draft === undefined || isSaving || fromEditorText(text, format) === undefined) return;
    const isCanary = isCanaryAudience(write.audience);
    setIsSaving(true);
    setError(undefined);
    try {
      const { lease, losesLease } = await planLease(draft.lease, draft.base);
      // A canary cannot attach a key to a lease.
      if (!withoutLease && (losesLease || (lease !== undefined && isCanary))) return setIsConfirmingLease(true);
      if (open.draft.value === undefined) return;
      open.setDraft({ ...open.draft.value, sent: text });
      await write.submit(
        { reason: draft.why.trim() },
        write.edits.map((edit) => ({ ...edit, lease: isCanary ? undefined : lease })),
      );
      await open.refresh().catch(() => {});
      editor.current?.flush();
      // Text that was typed during the save remains a draft.
      if (open.draft.value?.text === text) open.setDraft(undefined);
      const isFinished = open.draft.value === undefined && route.value.selected === open.key;
      if (isCanary && isFinished) navigate(buildHref('releases', write.reviewed[0]?.state.prefix));
      // The focused button has been removed.
      editor.current?.focus();
    } catch (reason) {
      setError(reason);
      void open.refresh().catch(() => {});
    } finally {
      setIsSaving(false);
    }
  };
  const edit = (next: string) => {
    const current = open.draft.value;
    const audience = current?.audience ?? lastAudience.current;
    const isUndone = next === stored && pair !== undefined && !isSaving;
    lastAudience.current = isUndone ? audience : undefined;
    setError(undefined);
    if (isUndone) open.setDraft(undefined);
    else
      open.setDraft({
        why: '',
        ...current,
        audience,
        text: next,
        format,
        base: current === undefined ? pair : current.base,
      });
  };
  const formatCommands = () => write.formatCommands(draft?.why.trim());
  const discard = () => {
    editor.current?.flush();
    open.setDraft(undefined);
    editor.current?.focus();
  };
  return (
    <>
      {pair === undefined && draft === undefined ? <p class="then soft">{t('This key does not exist.')}</p> : null}
      <div class="edit-pane">
        <Editor
          text={text}
          format={format}
          label={t('Value')}
          readOnly={!mayWriteKey(open.key)}
          notes={notes}
          control={editor}
          hasDraft={draft !== undefined}
          onChange={edit}
          onSave={() => reasonInput.current?.focus()}
          onLeave={() => (reasonInput.current ?? document.querySelector<HTMLElement>('.tree'))?.focus()}
        />
      </div>
      <ValueStatusBar
        text={text}
        format={format}
        problem={problem}
        isFormatLocked={draft !== undefined || guessed === 'hex'}
        isUnchanged={mayWriteKey(open.key) && !changed}
        onPick={pick}
      />
      {error === undefined || conflict ? null : <WriteError what={t('Failed to save the key.')} error={error} />}
      {conflict ? (
        <Conflict open={open} draft={draft} pair={pair} format={format} />
      ) : changed && stored !== undefined ? (
        <ReviewChanges
          open={open}
          draft={draft}
          before={stored}
          why={reasonInput}
          write={write}
          isSaving={isSaving}
          isValid={format !== 'hex' || problem === undefined}
          onSave={() => (problem === undefined || format === 'hex' ? void save() : setIsConfirming(true))}
          onDiscard={discard}
        />
      ) : pair === undefined ? null : (
        <Compare open={open} pair={pair} format={format} />
      )}
      {isConfirmingLease ? (
        <Confirm
          title={t('Restore as a permanent key?')}
          button={t('Restore without lease')}
          commands={formatCommands}
          languages={write.languages}
          onConfirm={() => void save({ withoutLease: true })}
          onClose={() => setIsConfirmingLease(false)}
        >
          <p class="warn">
            {t(
              'The key’s lease cannot be restored. Without it, the key never expires, so a dead instance would stay listed.',
            )}
          </p>
        </Confirm>
      ) : null}
      {isConfirming ? (
        <Confirm
          title={t('Save invalid {format}?', { format: format.toUpperCase() })}
          button={t('Save anyway')}
          commands={formatCommands}
          languages={write.languages}
          onConfirm={() => void save()}
          onClose={() => setIsConfirming(false)}
        >
          <p class="named">{problem}</p>
        </Confirm>
      ) : null}
    </>
  );
}

/**
 * A value that used to be JSON is still treated as JSON when malformed, so that corruption is not mistaken for plain
 * text.
 */
function useFormat({ key, pair, versions }: OpenKey): ValueFormat {
  const { value = '' } = pair.value ?? {};
  const [, previous] = versions.value;
  return useMemo(() => detectFormat(key, value, previous?.pair?.value), [key, value, previous]);
}

function findSyntaxError(text: string, format: ValueFormat): string | undefined {
  if (text === '') return undefined;
  if (format === 'json') return findJsonError(text);
  const line = format === 'yaml' ? findYamlErrorLine(text) : undefined;
  if (line !== undefined) return t('syntax error on line {n}', { n: line });
  return format === 'hex' && fromEditorText(text, format) === undefined
    ? t('expected pairs of hexadecimal digits')
    : undefined;
}
