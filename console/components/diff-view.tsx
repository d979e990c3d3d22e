import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { escapeInvisible } from '../store/bytes.ts';
import { pluralize, t } from '../text/text.ts';
import { computeDiff, type Line, type LineDiff } from './diff.ts';
import './diff-view.css';

const SIGNS = { add: '+', del: '−', same: '', gap: '' } as const;

export function useDiff(before: string, after: string): LineDiff | undefined {
  return useMemo(() => computeDiff(before, after), [before, after]);
}

export function DiffView({ change, label }: { change: LineDiff | undefined; label: string }): JSX.Element {
  if (change === undefined) return <p class="empty">{t('The values are too different to compare line by line.')}</p>;
  if (change.lines.length === 0) return <p class="empty">{t('No differences.')}</p>;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable by keyboard
    <section class="code" tabIndex={0} aria-label={label}>
      <div>
        {change.lines.map((line, i) => (
          <DiffLine key={i} line={line} />
        ))}
      </div>
    </section>
  );
}

export function DiffLine({ line }: { line: Line }): JSX.Element {
  const { kind, n, parts } = line;
  if (kind === 'gap') return <span class="l gap">{pluralize(n, '{n} unchanged line', '{n} unchanged lines')}</span>;
  const Mark = kind === 'add' ? 'ins' : 'del';
  return (
    <span class={`l ${kind}`} data-n={n}>
      <i>{SIGNS[kind]}</i>
      {parts.map(({ text, changed }, i) =>
        changed ? <Mark key={i}>{escapeInvisible(text)}</Mark> : escapeInvisible(text),
      )}
    </span>
  );
}

export function formatDiffStats({ added, removed }: LineDiff): string {
  if (added === removed) return pluralize(added, '{n} line changed', '{n} lines changed');
  return t('{added} added, {removed} removed', { added, removed });
}
