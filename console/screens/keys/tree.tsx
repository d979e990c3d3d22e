/** The key tree. The container handles the keyboard and identifies the active row with `aria-activedescendant`. */
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { TruncatedName } from '../../components/name.tsx';
import { scrollRowIntoView, useRowHeight, VirtualRows } from '../../components/rows.tsx';
import { navigate } from '../../routing/route.ts';
import { type Bytes, fromText, toDisplayText } from '../../store/bytes.ts';
import { drafts } from '../../store/drafts.ts';
import { revision } from '../../store/live.ts';
import { readableRanges } from '../../store/permissions.ts';
import { formatNumber, t } from '../../text/text.ts';
import { searchUnderPrefix } from './search.tsx';
import { selection, toggleSelection } from './selection.tsx';
import {
  buildKeyUrl,
  buildRows,
  expandedPrefixes,
  expandToKey,
  getRowId,
  type KeyTreeRow,
  levels,
  readLevel,
  scheduleRefresh,
  separator,
  toggleExpanded,
} from './tree-model.ts';

const ROW_HEIGHT = 26;

export function Tree({ chosen: selected }: { chosen: Bytes | undefined }): JSX.Element {
  const scroller = useRef<HTMLDivElement>(null);
  const activeId = useSignal('');
  const height = useRowHeight(ROW_HEIGHT);
  const delimiter = fromText(separator.value);
  const rows = useMemo(
    () => buildRows(levels.value, expandedPrefixes.value, delimiter),
    [levels.value, expandedPrefixes.value, delimiter],
  );
  const ids = useMemo(() => rows.map(getRowId), [rows]);
  // If the active row disappears, the row that takes its place becomes active.
  const lastActive = useRef(0);
  const found = ids.indexOf(activeId.value);
  const active = found >= 0 ? found : Math.max(0, Math.min(ids.length - 1, lastActive.current));
  lastActive.current = active;

  useEffect(() => {
    if (!levels.value.has('')) void readLevel('');
  }, []);
  // Independent of rendering, which is deferred while a row is pressed.
  useEffect(() => revision.subscribe(scheduleRefresh), []);
  useEffect(() => {
    if (selected !== undefined) expandToKey(selected);
  }, [selected]);
  const chosenRow =
    selected === undefined ? -1 : rows.findIndex((row) => row.kind === 'key' && row.child.at === selected);
  useEffect(() => {
    if (chosenRow < 0) return;
    activeId.value = ids[chosenRow]!;
    scrollRowIntoView(scroller.current!, chosenRow, height);
  }, [selected, chosenRow >= 0]);

  const mark = (row: KeyTreeRow) => {
    if (row.kind === 'key' || row.kind === 'group')
      toggleSelection({ at: row.child.at, isFolder: row.kind === 'group' });
  };
  const activate = (row: KeyTreeRow) => {
    if (selection.value !== undefined && row.kind === 'key') return mark(row);
    if (row.kind === 'group') toggleExpanded(row.child.at);
    else if (row.kind === 'key') navigate(buildKeyUrl(row.child.at));
    else if (row.kind === 'find') searchUnderPrefix(row.level);
    else if (row.kind === 'more') void readLevel(row.level, true);
    else if (row.kind === 'error') void readLevel(row.level);
  };
  const move = (to: number) => {
    const index = Math.max(0, Math.min(rows.length - 1, to));
    activeId.value = ids[index]!;
    scrollRowIntoView(scroller.current!, index, height);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const row = rows[active];
    if (row === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
    const page = Math.floor(scroller.current!.clientHeight / height) - 1;
    const steps: Record<string, number> = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: page,
      PageUp: -page,
      Home: -rows.length,
      End: rows.length,
    };
    const step = steps[event.key];
    if (step !== undefined) move(active + step);
    else if (event.key === ' ' && selection.value !== undefined) mark(row);
    else if (event.key === 'Enter' || event.key === ' ') activate(row);
    else if (event.key === 'ArrowRight' && row.kind === 'group') {
      if (row.open) move(active + 1);
      else toggleExpanded(row.child.at, true);
    } else if (event.key === 'ArrowLeft') {
      if (row.kind === 'group' && row.open) toggleExpanded(row.child.at, false);
      else move(rows.findLastIndex((other, i) => i < active && other.depth < row.depth));
    } else return;
    event.preventDefault();
  };

  return (
    <div
      ref={scroller}
      class="tree"
      role="tree"
      tabIndex={0}
      aria-label={t('Keys')}
      aria-activedescendant={rows[active] === undefined ? undefined : `row-${active}`}
      onKeyDown={onKeyDown}
    >
      <VirtualRows
        scroller={scroller}
        count={rows.length}
        height={height}
        row={(i) => (
          <TreeRow
            key={ids[i]}
            row={rows[i]!}
            index={i}
            active={i === active}
            isSelected={i === chosenRow}
            onClick={(event) => {
              activeId.value = ids[i]!;
              // Clicking a group's name expands it; clicking its checkbox selects it.
              if ((event.target as Element).closest('.box') !== null) mark(rows[i]!);
              else activate(rows[i]!);
            }}
          />
        )}
      />
    </div>
  );
}

interface TreeRowProps {
  readonly row: KeyTreeRow;
  readonly index: number;
  readonly active: boolean;
  readonly isSelected: boolean;
  readonly onClick: (event: MouseEvent) => void;
}

function TreeRow({ row, index, active, isSelected, onClick }: TreeRowProps): JSX.Element {
  const isGroup = row.kind === 'group';
  const isMarked = 'child' in row && selection.value?.has(row.child.at) === true;
  const states = [`row d${Math.min(row.depth, 9)}`, row.kind, active ? 'active' : ''];
  useEffect(() => {
    // Load the next page of a long level when the user scrolls to it.
    if (row.kind === 'more') void readLevel(row.level, true);
  }, [row]);
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: the tree handles the keyboard for all of its rows
    // biome-ignore lint/a11y/useFocusableInteractive: the tree has the focus and names its active row
    <div
      id={`row-${index}`}
      class={states.join(' ')}
      role="treeitem"
      aria-level={row.depth}
      aria-expanded={isGroup ? row.open : undefined}
      aria-selected={isSelected}
      aria-checked={selection.value !== undefined && 'child' in row ? isMarked : undefined}
      onClick={onClick}
    >
      {selection.value !== undefined && 'child' in row ? <i class={isMarked ? 'box on' : 'box'} /> : null}
      {row.kind === 'group' || row.kind === 'key' ? (
        <TruncatedName name={toDisplayText(row.name)} />
      ) : (
        <span>{getPlaceholderText(row)}</span>
      )}
      {hasDraft(row) ? <span class="draft" role="img" aria-label={t('Unsaved')} title={t('Unsaved')} /> : null}
      {isGroup && row.child.keys! >= 0 ? <small>{formatNumber(row.child.keys!)}</small> : null}
    </div>
  );
}

/** A collapsed group has a draft if any of its keys does. */
function hasDraft(row: KeyTreeRow): boolean {
  if (row.kind === 'key') return drafts.value.has(row.child.at);
  return row.kind === 'group' && !row.open && [...drafts.value.keys()].some((key) => key.startsWith(row.child.at));
}

function getPlaceholderText(row: KeyTreeRow): string {
  if (row.kind === 'busy' || row.kind === 'more') return t('Loading…');
  if (row.kind === 'find') return t('Search in {folder}…', { folder: toDisplayText(row.level) });
  if (row.kind === 'empty') {
    if (row.depth > 1) return t('No keys under this prefix');
    return readableRanges.value.length === 0 ? t('You do not have read access to any keys') : t('No keys yet');
  }
  return t('Failed to load: {reason}', { reason: 'error' in row ? (row.error as Error).message : '' });
}
