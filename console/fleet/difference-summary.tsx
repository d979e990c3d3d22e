/** Summarizes how a change affected its value: `port 8033 8034`, or the number of changed lines. */
import type { JSX } from 'preact';
import { pluralize, t } from '../text/text.ts';
import type { RecordedChange } from './changes.ts';
import { lookupDifference } from './differences.ts';

/** Renders nothing until the values have been read. */
export function DifferenceSummary({ change }: { change: RecordedChange }): JSX.Element | null {
  const found = lookupDifference(change);
  if (found === undefined) return null;
  switch (found.kind) {
    case 'setting':
      return (
        <>
          {found.name === '' ? null : <code>{found.name}</code>} <del class="was">{found.before}</del>{' '}
          <code>{found.after}</code>
        </>
      );
    case 'lines':
      return <>{pluralize(found.lines, '{n} line', '{n} lines')}</>;
    case 'new':
      return <>{t('Created')}</>;
    case 'deleted':
      return <>{t('Deleted')}</>;
    case 'same':
      return <>{t('Value unchanged')}</>;
    case 'bytes':
      return <>{t('Binary value changed')}</>;
  }
}
