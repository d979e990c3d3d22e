/** Key and value search. The results replace the tree. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { KeyName } from '../../components/name.tsx';
import { useRowHeight, VirtualRows } from '../../components/rows.tsx';
import { buildHref } from '../../routing/route.ts';
import { type Bytes, fromText, toText } from '../../store/bytes.ts';
import { mayRead, readableRanges } from '../../store/permissions.ts';
import { type SearchMatch, search } from '../../store/search.ts';
import { pluralize, t } from '../../text/text.ts';

/** Debounce delay between the last keystroke and the search. */
const DEBOUNCE_MS = 250;
const ROW_HEIGHT = 46;

export const query = signal('');
const searchScope = signal('both');
const isRegex = signal(false);
const searchPrefix = signal('');

/** Limits the search to a prefix. */
export function searchUnderPrefix(prefix: Bytes): void {
  searchPrefix.value = toText(prefix) ?? '';
  document.querySelector<HTMLElement>('.side input[type=search]')?.focus();
}

interface Results {
  readonly found: readonly SearchMatch[];
  readonly state: string;
  readonly error?: unknown;
}
const results = signal<Results>({ found: [], state: '' });

export function SearchField(): JSX.Element {
  return (
    <input
      class="field"
      type="search"
      value={query.value}
      placeholder={
        searchPrefix.value === ''
          ? t('Search keys and values')
          : t('Search in {folder}', { folder: searchPrefix.value })
      }
      aria-label={t('Search keys and values')}
      onInput={(event) => {
        query.value = event.currentTarget.value;
      }}
      onKeyDown={(event) => {
        if (event.key === 'ArrowDown') document.querySelector<HTMLElement>('.found a, .tree')?.focus();
        else if (event.key === 'Escape') {
          query.value = '';
          searchPrefix.value = '';
        } else return;
        event.preventDefault();
      }}
    />
  );
}

export function SearchResults({ chosen: selected }: { chosen: Bytes | undefined }): JSX.Element {
  const scroller = useRef<HTMLDivElement>(null);
  const height = useRowHeight(ROW_HEIGHT, 56);
  const [text, scope, expression, prefix] = [query.value, searchScope.value, isRegex.value, searchPrefix.value];
  useEffect(() => {
    const controller = new AbortController();
    const timer = setTimeout(() => void runSearch(controller.signal), DEBOUNCE_MS);
    return () => {
      clearTimeout(timer);
      controller.abort();
    };
  }, [text, scope, expression, prefix]);
  const { found, state, error } = results.value;
  return (
    <>
      <div class="options">
        <select
          class="field"
          aria-label={t('Search in')}
          value={scope}
          onChange={(event) => {
            searchScope.value = event.currentTarget.value;
          }}
        >
          <option value="both">{t('Keys and values')}</option>
          <option value="keys">{t('Keys')}</option>
          <option value="values">{t('Values')}</option>
        </select>
        <label title={t('Regular expression')}>
          <input
            type="checkbox"
            checked={expression}
            onChange={(event) => {
              isRegex.value = event.currentTarget.checked;
            }}
          />
          <code>.*</code>
          <span class="vh">{t('Regular expression')}</span>
        </label>
        <input
          class="field mono"
          value={prefix}
          placeholder={t('Prefix')}
          aria-label={t('Limit the search to a prefix')}
          onChange={(event) => {
            searchPrefix.value = event.currentTarget.value;
          }}
        />
      </div>
      <div class="found" ref={scroller} role="group" aria-label={t('Matches')} onKeyDown={moveInList}>
        {error === undefined ? null : <ErrorMessage what={t('Search failed.')} error={error} />}
        <VirtualRows
          scroller={scroller}
          count={found.length}
          height={height}
          row={(i) => <Match key={found[i]!.key} found={found[i]!} chosen={found[i]!.key === selected} />}
        />
        <p class="soft state" role="status">
          {state}
        </p>
      </div>
    </>
  );
}

/** The server rejects a search that covers keys the user cannot read. */
function listSearchablePrefixes(prefix: Bytes): readonly Bytes[] {
  return mayRead(prefix)
    ? [prefix]
    : readableRanges.value.flatMap((range) => range.prefix ?? []).filter((each) => each.startsWith(prefix));
}

async function runSearch(signal: AbortSignal): Promise<void> {
  results.value = { found: [], state: t('Searching…') };
  const options = { text: query.value, where: searchScope.value, isExpression: isRegex.value };
  let [more, searched] = [false, 0];
  try {
    for (const prefix of listSearchablePrefixes(fromText(searchPrefix.value))) {
      const end = await search({ ...options, prefix }, signal, (found) => {
        results.value = { ...results.value, found: [...results.value.found, ...found] };
      });
      more ||= end.more;
      searched += end.searched;
    }
    const n = results.value.found.length;
    const state = more
      ? t('Showing the first {n} matches', { n })
      : t('{matches} in {keys}', {
          matches: pluralize(n, '{n} match', '{n} matches'),
          keys: pluralize(searched, '{n} key', '{n} keys'),
        });
    results.value = { ...results.value, state };
  } catch (error) {
    if (!signal.aborted) results.value = { found: [], state: '', error };
  }
}

function Match({ found: match, chosen: isSelected }: { found: SearchMatch; chosen: boolean }): JSX.Element {
  const { key, value } = match;
  return (
    <a class="match" href={buildHref('keys', key)} aria-current={isSelected ? 'true' : undefined}>
      <span class="mono">
        <KeyName name={key} />
      </span>
      {value === undefined ? null : (
        <small class="mono clip">
          {value.before}
          <mark>{value.match}</mark>
          {value.after}
        </small>
      )}
    </a>
  );
}

function moveInList(event: KeyboardEvent): void {
  const steps: Record<string, 'nextElementSibling' | 'previousElementSibling'> = {
    ArrowDown: 'nextElementSibling',
    ArrowUp: 'previousElementSibling',
  };
  const step = steps[event.key];
  const target = event.target as HTMLElement;
  if (step === undefined || !target.matches('.match')) return;
  event.preventDefault();
  const next = target[step] as HTMLElement | null;
  (next ?? (event.key === 'ArrowUp' ? document.querySelector<HTMLElement>('.side input[type=search]') : null))?.focus();
}
