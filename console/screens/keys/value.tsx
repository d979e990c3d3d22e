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
import { formatSaveCommands } from '../../store/commands.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { planLease, saveKey } from '../../store/save-key.ts';
import { t } from '../../text/text.ts';
import { type Audience, saveAsRelease, useAudience } from './audience-picker.tsx';
import { Compare } from './compare.tsx';
import { Conflict } from './conflict.tsx';
import { useLineNotes } from './line-notes.ts';
import type { OpenKey } from './open-key.ts';
import { ReviewChanges } from './review-changes.tsx';
import { ValueStatusBar } from './value-status-bar.tsx';

export function Value({ open }: { open: OpenKey }): JSX.Element {
  const pair = open.pair.value;
  const draft = open.draft.value;
  const guessed = useFormat(open);
  const [picked, pick] = useState<ValueFormat>();
  const [error, setError] = useState<unknown>();
  const [isConfirming, setIsConfirming] = useState(false);
  const [isConfirmingLease, setIsConfirmingLease] = useState(false);
  const [chosen, chooseAudience] = useState<Audience>();
  const audience = useAudience(open.key, chosen);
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
  // A save can commit even though its response is lost. Once the store has the draft's text, nothing is left to save.
  useEffect(() => {
    if (isOutdated && !changed && open.draft.value === draft) open.setDraft(undefined);
    if (draft === undefined) setError(undefined);
  }, [draft, isOutdated, changed, error]);

  const save = async ({ withoutLease = false } = {}) => {
    const value = fromEditorText(text, format);
    if (value === undefined) return;
    try {
      const [at, message] = [pair?.modRevision ?? 0, draft?.why.trim() ?? ''];
      const { lease, losesLease } = await planLease(draft?.lease, pair);
      // A release cannot attach a key to a lease.
      if (!withoutLease && (losesLease || (lease !== undefined && audience !== ''))) return setIsConfirmingLease(true);
      const result =
        audience === ''
          ? await saveKey(open.key, value, at, message, lease)
          : await saveAsRelease(open.key, value, at, { audience, message });
      // The watch will deliver the new value; until then the draft matches it.
      if (result.ok) open.setDraft(undefined);
      else open.pair.value = result.current;
      setError(undefined);
      // The focused button has been removed.
      editor.current?.focus();
    } catch (reason) {
      setError(reason);
    }
  };
  const write = (next: string) => {
    if (next === stored && pair !== undefined) open.setDraft(undefined);
    else open.setDraft({ why: '', ...draft, text: next, format, base: draft === undefined ? pair : draft.base });
  };
  const formatCommands = () => formatSaveCommands(open.key, fromEditorText(text, format) ?? '', pair?.modRevision ?? 0);
  const discard = () => {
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
          onChange={write}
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
      {error === undefined ? null : <WriteError what={t('Failed to save the key.')} error={error} />}
      {conflict ? (
        <Conflict open={open} draft={draft} pair={pair} format={format} />
      ) : changed && stored !== undefined ? (
        <ReviewChanges
          open={open}
          draft={draft}
          before={stored}
          why={reasonInput}
          audience={audience}
          onAudienceChange={chooseAudience}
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
  return format === 'hex' && fromEditorText(text, format) === undefined
    ? t('expected pairs of hexadecimal digits')
    : undefined;
}
