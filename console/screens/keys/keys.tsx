/** The Keys screen: the key tree or search results on one side, and the selected key on the other. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { readField } from '../../components/form-fields.ts';
import { Menu } from '../../components/menu.tsx';
import { buildHref, navigate, route } from '../../routing/route.ts';
import { type Bytes, fromText, toText } from '../../store/bytes.ts';
import { mayWrite, writableRanges } from '../../store/permissions.ts';
import { readRevisionAt } from '../../store/point-in-time.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { t } from '../../text/text.ts';
import { DeletedKeys } from './deleted.tsx';
import { KeyPane } from './key-pane.tsx';
import { query, SearchField, SearchResults } from './search.tsx';
import { SelectionToolbar, selection } from './selection.tsx';
import { TimeField } from './time-field.tsx';
import { Tree } from './tree.tsx';
import { pointInTime, pointInTimeError, separator, setSeparator, showsDeleted } from './tree-model.ts';
import './keys.css';

export function Screen(): JSX.Element {
  const { selected } = route.value;
  return (
    <main id="main" class={selected === undefined ? 'split keys' : 'split keys chosen'}>
      <section class="master side" aria-label={t('All keys')}>
        {selected === undefined ? <h1 class="vh">{t('Keys')}</h1> : null}
        <SearchField />
        <ViewBanner />
        {query.value !== '' ? (
          <SearchResults chosen={selected} />
        ) : showsDeleted.value ? (
          <DeletedKeys chosen={selected} />
        ) : (
          <Tree chosen={selected} />
        )}
        <div class="tree-foot">
          {selection.value !== undefined ? (
            <SelectionToolbar />
          ) : (
            <>
              {writableRanges.value.length > 0 ? <NewKey beside={selected} /> : null}
              <ViewMenu />
            </>
          )}
        </div>
      </section>
      {selected === undefined ? <EmptyPane /> : <KeyPane key={selected} name={selected} />}
    </main>
  );
}

function EmptyPane(): JSX.Element {
  return (
    <section class="pane empty">
      <p>{t('Select a key to view its value and history.')}</p>
    </section>
  );
}

/** Switches to the tree and enters selection mode, which shows checkboxes. */
function startSelection(): void {
  if (showsDeleted.value) navigate(buildHref('keys', route.value.selected));
  query.value = '';
  selection.value = new Map();
}

function ViewMenu(): JSX.Element {
  const show = async (time: Date) => {
    // If the store has no revision for that time, this throws and the menu stays open with the error.
    await readRevisionAt(time);
    navigate(buildHref('keys', route.value.selected, { at: time.toISOString() }));
  };
  return (
    <Menu title={t('View')} buttonClass="pick" kind="picker">
      {writableRanges.value.length > 0 && pointInTime.value === '' ? (
        <button type="button" onClick={startSelection}>
          {t('Select keys…')}
        </button>
      ) : null}
      <a href={buildHref('keys', undefined, { list: 'deleted' })}>{t('Deleted keys')}</a>
      <TimeField label={t('Browse keys as of')} onSelect={show} />
      <form
        onSubmit={(event) => {
          event.preventDefault();
          setSeparator(readField(event.currentTarget, 'separator'));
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
function ViewBanner(): JSX.Element | null {
  if (query.value !== '' || (pointInTime.value === '' && !showsDeleted.value)) return null;
  const at = /^\d+$/.test(pointInTime.value)
    ? t('As of revision {n}', { n: Number(pointInTime.value) })
    : t('As of {time}', { time: formatDayAndTime(Date.parse(pointInTime.value)) });
  return (
    <div class="options">
      <b>{showsDeleted.value ? t('Deleted keys') : at}</b>
      <a href={buildHref('keys', route.value.selected)}>{t('Back to latest')}</a>
      {pointInTimeError.value === undefined ? null : (
        <ErrorMessage what={t('Failed to load the keys for that time.')} error={pointInTimeError.value} />
      )}
    </div>
  );
}

/** Navigates to a key that does not exist yet, whose pane then offers to create it. */
function NewKey({ beside: selectedKey }: { beside: Bytes | undefined }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  if (!isOpen) {
    return (
      <button type="button" class="link" onClick={() => setOpen(true)}>
        {t('New key…')}
      </button>
    );
  }
  const currentDirectory = (selectedKey ?? '').replace(/[^/]*$/, '');
  const directory =
    toText(mayWrite(currentDirectory) ? currentDirectory : (writableRanges.value[0]?.prefix ?? '')) ?? '';
  return (
    <form
      class="new"
      onSubmit={(event) => {
        event.preventDefault();
        const name = readField(event.currentTarget, 'name');
        if (name === '') return;
        setOpen(false);
        navigate(buildHref('keys', fromText(name)));
      }}
      onKeyDown={(event) => {
        if (event.key === 'Escape') setOpen(false);
      }}
    >
      <input
        class="field mono"
        name="name"
        defaultValue={directory}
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
