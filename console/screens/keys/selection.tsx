/** Multi-selection of keys and prefixes in the tree, for bulk copy, rename and delete. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { type Bytes, fromText, toDisplayText, toText } from '../../store/bytes.ts';
import type { Pair } from '../../store/keys.ts';
import { planCopies, readSelection, type SelectionItem, toDeletion, toRenames } from '../../store/move-keys.ts';
import type { ReviewedEdit } from '../../store/reviewed-edit.ts';
import { pluralize, t } from '../../text/text.ts';
import { WriteDialog } from '../../writes/write-dialog.tsx';

/** The selected items, keyed by name. Undefined outside selection mode, where a click opens the item. */
export const selection = signal<ReadonlyMap<Bytes, SelectionItem> | undefined>(undefined);

export function toggleSelection(item: SelectionItem): void {
  const next = new Map(selection.value);
  if (!next.delete(item.at)) next.set(item.at, item);
  selection.value = next;
}

export function SelectionToolbar(): JSX.Element {
  const [openDialog, setOpenDialog] = useState<'copy' | 'delete'>();
  const all = [...selection.value!.values()];
  const exitSelection = () => {
    setOpenDialog(undefined);
    selection.value = undefined;
  };
  return (
    <div class="chosen-keys" role="group" aria-label={t('Selected keys')}>
      <span role="status">
        {all.length === 0 ? t('Select keys or prefixes') : t('{n} selected', { n: all.length })}
      </span>
      <button type="button" class="btn small" disabled={all.length === 0} onClick={() => setOpenDialog('copy')}>
        {t('Copy or rename…')}
      </button>
      <button
        type="button"
        class="btn small danger"
        disabled={all.length === 0}
        onClick={() => setOpenDialog('delete')}
      >
        {t('Delete…')}
      </button>
      <button type="button" class="link" onClick={exitSelection}>
        {t('Done')}
      </button>
      {openDialog === 'copy' ? (
        <CopyKeys items={all} onClose={() => setOpenDialog(undefined)} onDone={exitSelection} />
      ) : null}
      {openDialog === 'delete' ? (
        <DeleteKeys items={all} onClose={() => setOpenDialog(undefined)} onDone={exitSelection} />
      ) : null}
    </div>
  );
}

interface DialogProps {
  readonly items: readonly SelectionItem[];
  readonly onClose: () => void;
  readonly onDone: () => void;
}

/** Returns the longest common prefix that ends with a slash, or the full name if there is only one. */
function findCommonPrefix(all: readonly SelectionItem[]): Bytes {
  const [first, ...rest] = all.map(({ at }) => at);
  if (rest.length === 0) return first!;
  let end = first!.length;
  for (const name of rest) while (!name.startsWith(first!.slice(0, end))) end--;
  return first!.slice(0, first!.lastIndexOf('/', end - 1) + 1);
}

function useSelectedPairs(all: readonly SelectionItem[]): {
  readonly pairs: readonly Pair[] | undefined;
  readonly error: unknown;
} {
  const [pairs, setPairs] = useState<readonly Pair[]>();
  const [error, setError] = useState<unknown>();
  useEffect(() => void readSelection(all).then(setPairs, setError), []);
  return { pairs, error };
}

function CopyKeys({ items, onClose, onDone }: DialogProps): JSX.Element {
  const from = findCommonPrefix(items);
  const { pairs, error } = useSelectedPairs(items);
  const [to, setTo] = useState('');
  const [moves, setMoves] = useState<readonly ReviewedEdit[]>();
  const [isRename, setIsRename] = useState(false);
  const [planError, setPlanError] = useState<unknown>();
  useEffect(() => {
    setPlanError(undefined);
    if (pairs === undefined || to === '') return;
    let isCurrent = true;
    planCopies(pairs, from, fromText(to)).then(
      (found) => isCurrent && setMoves(found),
      (reason) => isCurrent && setPlanError(reason),
    );
    return () => {
      isCurrent = false;
    };
  }, [pairs, to]);
  const replaced = moves?.filter(({ modRevision }) => modRevision > 0) ?? [];
  const edits = useMemo(() => (moves && pairs && isRename ? toRenames(moves, pairs) : moves), [moves, isRename]);
  return (
    <WriteDialog
      title={
        pairs === undefined
          ? t('Copy or rename')
          : pluralize(pairs.length, 'Copy or rename {n} key', 'Copy or rename {n} keys')
      }
      button={isRename ? t('Rename') : t('Copy')}
      edits={edits}
      onDone={onDone}
      onClose={onClose}
    >
      {error === undefined && planError === undefined ? null : (
        <ErrorMessage what={t('The operation failed.')} error={error ?? planError} />
      )}
      <p>
        {t('From')} <span class="mono named">{toDisplayText(from)}</span>
      </p>
      <label>
        {t('To')}
        <input
          class="field mono"
          name="to"
          required
          placeholder={toText(from) ?? ''}
          value={to}
          onInput={(event) => {
            setMoves(undefined);
            setTo(event.currentTarget.value);
          }}
        />
      </label>
      {moves === undefined ? null : (
        <p>
          {t('New names:')} <span class="mono named">{formatKeyNames(moves.map(({ key }) => key))}</span>
        </p>
      )}
      {replaced.length === 0 ? null : (
        <p class="warn">
          {pluralize(
            replaced.length,
            '{n} existing key will be overwritten:',
            '{n} existing keys will be overwritten:',
          )}{' '}
          <span class="mono named">{formatKeyNames(replaced.map(({ key }) => key))}</span>
        </p>
      )}
      <label class="tick">
        <input type="checkbox" checked={isRename} onChange={(event) => setIsRename(event.currentTarget.checked)} />
        {t('Rename (delete the original keys)')}
      </label>
    </WriteDialog>
  );
}

const NAMES_MAX = 5;

function formatKeyNames(keys: readonly Bytes[]): string {
  const more = keys.length - NAMES_MAX;
  return [...keys.slice(0, NAMES_MAX).map(toDisplayText), ...(more > 0 ? [t('{n} more', { n: more })] : [])].join(', ');
}

function DeleteKeys({ items, onClose, onDone }: DialogProps): JSX.Element {
  const { pairs, error } = useSelectedPairs(items);
  // Deleting a prefix requires typing its name.
  const directory = items.find(({ isFolder }) => isFolder);
  const edits = useMemo(() => pairs?.map(toDeletion), [pairs]);
  return (
    <WriteDialog
      isDestructive
      title={pairs === undefined ? t('Delete') : pluralize(pairs.length, 'Delete {n} key?', 'Delete {n} keys?')}
      button={t('Delete')}
      edits={edits}
      typed={directory && toDisplayText(directory.at)}
      onDone={onDone}
      onClose={onClose}
    >
      {error === undefined ? null : <ErrorMessage what={t('The operation failed.')} error={error} />}
      {pairs === undefined ? null : <p class="mono named">{formatKeyNames(pairs.map(({ key }) => key))}</p>}
    </WriteDialog>
  );
}
