/** The Keys screen: the key tree or search results on one side, and the selected key on the other. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { fieldOf } from '../../parts/field-of.ts';
import { Menu } from '../../parts/menu.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import { address, go, route } from '../../routing/route.ts';
import { type Bytes, fromText, toText } from '../../store/bytes.ts';
import { revisionAt } from '../../store/past.ts';
import { mayWrite, writable } from '../../store/permissions.ts';
import { t } from '../../text/text.ts';
import { when } from '../../text/when.ts';
import { ChosenKeys, choice } from './chosen.tsx';
import { DeletedKeys } from './deleted.tsx';
import { KeyPane } from './key-pane.tsx';
import { query, SearchField, SearchResults } from './search.tsx';
import { TimeField } from './time-field.tsx';
import { Tree } from './tree.tsx';
import { moment, momentError, separator, setSeparator, showsDeleted } from './tree-model.ts';
import './keys.css';

export function Screen(): JSX.Element {
  const { chosen } = route.value;
  return (
    <main id="main" class={chosen === undefined ? 'split keys' : 'split keys chosen'}>
      <section class="master side" aria-label={t('All keys')}>
        {chosen === undefined ? <h1 class="vh">{t('Keys')}</h1> : null}
        <SearchField />
        <Shown />
        {query.value !== '' ? (
          <SearchResults chosen={chosen} />
        ) : showsDeleted.value ? (
          <DeletedKeys chosen={chosen} />
        ) : (
          <Tree chosen={chosen} />
        )}
        <div class="tree-foot">
          {choice.value !== undefined ? (
            <ChosenKeys />
          ) : (
            <>
              {writable.value.length > 0 ? <NewKey beside={chosen} /> : null}
              <View />
            </>
          )}
        </div>
      </section>
      {chosen === undefined ? <Nothing /> : <KeyPane key={chosen} name={chosen} />}
    </main>
  );
}

function Nothing(): JSX.Element {
  return (
    <section class="pane empty">
      <p>{t('Select a key to view its value and history.')}</p>
    </section>
  );
}

/** Switches to the tree and enters selection mode, which shows checkboxes. */
function startChoosing(): void {
  if (showsDeleted.value) go(address('keys', route.value.chosen));
  query.value = '';
  choice.value = new Map();
}

function View(): JSX.Element {
  const show = async (time: Date) => {
    // If the store has no revision for that time, this throws and the menu stays open with the error.
    await revisionAt(time);
    go(address('keys', route.value.chosen, { at: time.toISOString() }));
  };
  return (
    <Menu title={t('View')} look="pick" kind="picker">
      {writable.value.length > 0 && moment.value === '' ? (
        <button type="button" onClick={startChoosing}>
          {t('Select keys…')}
        </button>
      ) : null}
      <a href={address('keys', undefined, { list: 'deleted' })}>{t('Deleted keys')}</a>
      <TimeField label={t('Browse keys as of')} onTime={show} />
      <form
        onSubmit={(event) => {
          event.preventDefault();
          setSeparator(fieldOf(event.currentTarget, 'separator'));
          event.currentTarget.closest<HTMLElement>('[popover]')!.hidePopover();
        }}
      >
        <label>
          {t('Key separator')}
          <input class="field mono" name="separator" defaultValue={separator.value} required />
        </label>
        <button type="submit" class="btn">
          {t('Apply')}
        </button>
      </form>
    </Menu>
  );
}

/** Indicates that the tree is not showing the current keys, and links back to them. */
function Shown(): JSX.Element | null {
  if (query.value !== '' || (moment.value === '' && !showsDeleted.value)) return null;
  const at = /^\d+$/.test(moment.value)
    ? t('As of revision {n}', { n: Number(moment.value) })
    : t('As of {time}', { time: when(Date.parse(moment.value)) });
  return (
    <div class="options">
      <b>{showsDeleted.value ? t('Deleted keys') : at}</b>
      <a href={address('keys', route.value.chosen)}>{t('Back to latest')}</a>
      {momentError.value === undefined ? null : (
        <Wrong what={t('Failed to load the keys for that time.')} error={momentError.value} />
      )}
    </div>
  );
}

/** Navigates to a key that does not exist yet, whose pane then offers to create it. */
function NewKey({ beside }: { beside: Bytes | undefined }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  if (!isOpen) {
    return (
      <button type="button" class="link" onClick={() => setOpen(true)}>
        {t('New key…')}
      </button>
    );
  }
  const near = (beside ?? '').replace(/[^/]*$/, '');
  const folder = toText(mayWrite(near) ? near : (writable.value[0]?.prefix ?? '')) ?? '';
  return (
    <form
      class="new"
      onSubmit={(event) => {
        event.preventDefault();
        const name = fieldOf(event.currentTarget, 'name');
        if (name === '') return;
        setOpen(false);
        go(address('keys', fromText(name)));
      }}
      onKeyDown={(event) => {
        if (event.key === 'Escape') setOpen(false);
      }}
    >
      <input
        class="field mono"
        name="name"
        defaultValue={folder}
        placeholder="/config/name"
        aria-label={t('New key name')}
        // Take focus, because the button that had it is gone.
        ref={(field) => field?.focus()}
      />
      <button type="submit" class="btn">
        {t('Create')}
      </button>
    </form>
  );
}
