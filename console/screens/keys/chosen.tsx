/** Multi-selection of keys and prefixes in the tree, for bulk copy, rename and delete. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { textIn } from '../../parts/field-of.ts';
import { FormDialog } from '../../parts/form-dialog.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import { type Bytes, fromText, shown, toText } from '../../store/bytes.ts';
import { allCommands, type Call } from '../../store/call-commands.ts';
import type { Pair } from '../../store/keys.ts';
import {
  type Choice,
  deleteCalls,
  type Move,
  moveCalls,
  planMoves,
  readChosen,
  runSteps,
} from '../../store/move-keys.ts';
import { count, t } from '../../text/text.ts';

/** The selected items, keyed by name. Undefined outside selection mode, where a click opens the item. */
export const choice = signal<ReadonlyMap<Bytes, Choice> | undefined>(undefined);

export function choose(one: Choice): void {
  const next = new Map(choice.value);
  if (!next.delete(one.at)) next.set(one.at, one);
  choice.value = next;
}

export function ChosenKeys(): JSX.Element {
  const [asked, ask] = useState<'copy' | 'delete'>();
  const all = [...choice.value!.values()];
  const end = () => {
    ask(undefined);
    choice.value = undefined;
  };
  return (
    <div class="chosen-keys" role="group" aria-label={t('Selected keys')}>
      <span role="status">
        {all.length === 0 ? t('Select keys or prefixes') : t('{n} selected', { n: all.length })}
      </span>
      <button type="button" class="btn small" disabled={all.length === 0} onClick={() => ask('copy')}>
        {t('Copy or rename…')}
      </button>
      <button type="button" class="btn small danger" disabled={all.length === 0} onClick={() => ask('delete')}>
        {t('Delete…')}
      </button>
      <button type="button" class="link" onClick={end}>
        {t('Done')}
      </button>
      {asked === 'copy' ? <CopyKeys all={all} onClose={() => ask(undefined)} onDone={end} /> : null}
      {asked === 'delete' ? <DeleteKeys all={all} onClose={() => ask(undefined)} onDone={end} /> : null}
    </div>
  );
}

interface DialogProps {
  readonly all: readonly Choice[];
  readonly onClose: () => void;
  readonly onDone: () => void;
}

/** Returns the longest common prefix that ends with a slash, or the full name if there is only one. */
function commonStart(all: readonly Choice[]): Bytes {
  const [first, ...rest] = all.map(({ at }) => at);
  if (rest.length === 0) return first!;
  let end = first!.length;
  for (const name of rest) while (!name.startsWith(first!.slice(0, end))) end--;
  return first!.slice(0, first!.lastIndexOf('/', end - 1) + 1);
}

function useChosen(all: readonly Choice[]): { readonly pairs: readonly Pair[] | undefined; readonly error: unknown } {
  const [pairs, set] = useState<readonly Pair[]>();
  const [error, setError] = useState<unknown>();
  useEffect(() => void readChosen(all).then(set, setError), []);
  return { pairs, error };
}

function CopyKeys({ all, onClose, onDone }: DialogProps): JSX.Element {
  const from = commonStart(all);
  const { pairs, error } = useChosen(all);
  const [to, setTo] = useState('');
  const [moves, setMoves] = useState<readonly Move[]>();
  const [wrong, setWrong] = useState<unknown>();
  useEffect(() => {
    setMoves(undefined);
    setWrong(undefined);
    if (pairs === undefined || to === '') return;
    let isCurrent = true;
    planMoves(pairs, from, fromText(to)).then(
      (found) => isCurrent && setMoves(found),
      (reason) => isCurrent && setWrong(reason),
    );
    return () => {
      isCurrent = false;
    };
  }, [pairs, to]);
  const replaced = moves?.filter(({ replaces }) => replaces > 0) ?? [];
  const calls = (form: FormData): readonly Call[] => moveCalls(moves!, form.get('rename') === 'on');
  return (
    <FormDialog
      title={
        pairs === undefined
          ? t('Copy or rename')
          : count(pairs.length, 'Copy or rename {n} key', 'Copy or rename {n} keys')
      }
      button={t('Copy')}
      waits={moves === undefined}
      commands={(form) => allCommands(calls(form))}
      onSubmit={async (form) => {
        await runSteps(calls(form), textIn(form, 'why'));
        onDone();
      }}
      onClose={onClose}
    >
      {error === undefined && wrong === undefined ? null : (
        <Wrong what={t('The operation failed.')} error={error ?? wrong} />
      )}
      <p>
        {t('From')} <span class="mono named">{shown(from)}</span>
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
          {count(replaced.length, '{n} existing key will be overwritten:', '{n} existing keys will be overwritten:')}{' '}
          <span class="mono named">{namesOf(replaced.map((move) => move.to))}</span>
        </p>
      )}
      <label class="tick">
        <input type="checkbox" name="rename" />
        {t('Rename (delete the original keys)')}
      </label>
      <label>
        {t('Reason')}
        <input class="field" name="why" maxLength={WHY_MAX} />
      </label>
    </FormDialog>
  );
}

/** In characters, chosen so that the reason never exceeds the store's byte limit. */
const WHY_MAX = 170;
const NAMES_MAX = 5;

function namesOf(keys: readonly Bytes[]): string {
  const more = keys.length - NAMES_MAX;
  return [...keys.slice(0, NAMES_MAX).map(shown), ...(more > 0 ? [t('{n} more', { n: more })] : [])].join(', ');
}

function DeleteKeys({ all, onClose, onDone }: DialogProps): JSX.Element {
  const { pairs, error } = useChosen(all);
  // Deleting a prefix requires typing its name.
  const folder = all.find(({ isFolder }) => isFolder);
  const [typed, setTyped] = useState('');
  const name = folder === undefined ? '' : shown(folder.at);
  return (
    <FormDialog
      harmful
      title={pairs === undefined ? t('Delete') : count(pairs.length, 'Delete {n} key?', 'Delete {n} keys?')}
      button={t('Delete')}
      waits={pairs === undefined || typed !== name}
      commands={() => allCommands(deleteCalls(pairs!))}
      onSubmit={async (form) => {
        await runSteps(deleteCalls(pairs!), textIn(form, 'why'));
        onDone();
      }}
      onClose={onClose}
    >
      {error === undefined ? null : <Wrong what={t('The operation failed.')} error={error} />}
      {pairs === undefined ? null : <p class="mono named">{namesOf(pairs.map(({ key }) => key))}</p>}
      {folder === undefined ? null : (
        <label>
          {t('Type {text} to confirm', { text: name })}
          <input class="field mono" value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
        </label>
      )}
      <label>
        {t('Reason')}
        <input class="field" name="why" maxLength={WHY_MAX} />
      </label>
    </FormDialog>
  );
}
