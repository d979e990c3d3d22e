/** Multi-selection of keys and prefixes in the tree, for bulk copy, rename and delete. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { FormDialog } from '../../components/form-dialog.tsx';
import { readFormText } from '../../components/form-fields.ts';
import { type Bytes, fromText, toDisplayText, toText } from '../../store/bytes.ts';
import { type GatewayCall, joinCallCommands } from '../../store/call-commands.ts';
import type { Pair } from '../../store/keys.ts';
import {
  buildDeleteCalls,
  buildMoveCalls,
  type Move,
  planMoves,
  readSelection,
  runSteps,
  type SelectionItem,
} from '../../store/move-keys.ts';
import { pluralize, t } from '../../text/text.ts';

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
  const [moves, setMoves] = useState<readonly Move[]>();
  const [planError, setPlanError] = useState<unknown>();
  useEffect(() => {
    setMoves(undefined);
    setPlanError(undefined);
    if (pairs === undefined || to === '') return;
    let isCurrent = true;
    planMoves(pairs, from, fromText(to)).then(
      (found) => isCurrent && setMoves(found),
      (reason) => isCurrent && setPlanError(reason),
    );
    return () => {
      isCurrent = false;
    };
  }, [pairs, to]);
  const replaced = moves?.filter(({ replaces }) => replaces > 0) ?? [];
  const calls = (form: FormData): readonly GatewayCall[] => buildMoveCalls(moves!, form.get('rename') === 'on');
  return (
    <FormDialog
      title={
        pairs === undefined
          ? t('Copy or rename')
          : pluralize(pairs.length, 'Copy or rename {n} key', 'Copy or rename {n} keys')
      }
      button={t('Copy')}
      waits={moves === undefined}
      commands={(form) => joinCallCommands(calls(form))}
      onSubmit={async (form) => {
        await runSteps(calls(form), readFormText(form, 'why'));
        onDone();
      }}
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
          onInput={(event) => setTo(event.currentTarget.value)}
        />
      </label>
      {replaced.length === 0 ? null : (
        <p class="warn">
          {pluralize(
            replaced.length,
            '{n} existing key will be overwritten:',
            '{n} existing keys will be overwritten:',
          )}{' '}
          <span class="mono named">{formatKeyNames(replaced.map((move) => move.to))}</span>
        </p>
      )}
      <label class="tick">
        <input type="checkbox" name="rename" />
        {t('Rename (delete the original keys)')}
      </label>
      <label>
        {t('Reason')}
        <input class="field" name="why" maxLength={REASON_LENGTH_MAX} />
      </label>
    </FormDialog>
  );
}

/** In characters, chosen so that the reason never exceeds the store's byte limit. */
const REASON_LENGTH_MAX = 170;
const NAMES_MAX = 5;

function formatKeyNames(keys: readonly Bytes[]): string {
  const more = keys.length - NAMES_MAX;
  return [...keys.slice(0, NAMES_MAX).map(toDisplayText), ...(more > 0 ? [t('{n} more', { n: more })] : [])].join(', ');
}

function DeleteKeys({ items, onClose, onDone }: DialogProps): JSX.Element {
  const { pairs, error } = useSelectedPairs(items);
  // Deleting a prefix requires typing its name.
  const directory = items.find(({ isFolder }) => isFolder);
  const [typed, setTyped] = useState('');
  const name = directory === undefined ? '' : toDisplayText(directory.at);
  return (
    <FormDialog
      isDestructive
      title={pairs === undefined ? t('Delete') : pluralize(pairs.length, 'Delete {n} key?', 'Delete {n} keys?')}
      button={t('Delete')}
      waits={pairs === undefined || typed !== name}
      commands={() => joinCallCommands(buildDeleteCalls(pairs!))}
      onSubmit={async (form) => {
        await runSteps(buildDeleteCalls(pairs!), readFormText(form, 'why'));
        onDone();
      }}
      onClose={onClose}
    >
      {error === undefined ? null : <ErrorMessage what={t('The operation failed.')} error={error} />}
      {pairs === undefined ? null : <p class="mono named">{formatKeyNames(pairs.map(({ key }) => key))}</p>}
      {directory === undefined ? null : (
        <label>
          {t('Type {text} to confirm', { text: name })}
          <input class="field mono" value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
        </label>
      )}
      <label>
        {t('Reason')}
        <input class="field" name="why" maxLength={REASON_LENGTH_MAX} />
      </label>
    </FormDialog>
  );
}
