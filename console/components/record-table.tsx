/** A read-only table under a heading. */
import type { ComponentChildren, JSX } from 'preact';
import { escapeInvisible } from '../store/bytes.ts';
import { formatDayAndTime } from '../text/relative-time.ts';
import { formatNumber, t } from '../text/text.ts';
import { IncrementalList } from './incremental-list.tsx';
import './record-table.css';

const ROWS_PER_BATCH = 100;

type Column<T> = readonly [title: string, cell: (record: T) => ComponentChildren];

export interface RecordTableProps<T> {
  readonly title: string;
  /** Undefined while loading. */
  readonly all: readonly T[] | undefined;
  /** Selects the records to show. */
  readonly filter?: (record: T) => boolean;
  /** The columns after the name. */
  readonly columns: readonly Column<T>[];
  readonly nameTitle: string;
  /** Shown if there are no records at all. */
  readonly emptyText: string;
}

export function RecordTable<T extends { readonly name: string }>(props: RecordTableProps<T>): JSX.Element {
  const { title, all, filter = () => true, columns, nameTitle, emptyText } = props;
  if (all === undefined || all.length === 0) {
    return (
      <section class="part" aria-label={title}>
        <h2>{title}</h2>
        <p class="soft">{all === undefined ? t('Loading…') : emptyText}</p>
      </section>
    );
  }
  const shown = all.filter(filter);
  const count =
    shown.length === all.length ? formatNumber(all.length) : t('{n} of {all}', { n: shown.length, all: all.length });
  return (
    <section class="part" aria-label={title}>
      <h2>
        {title} <small>{count}</small>
      </h2>
      {shown.length === 0 ? null : (
        <table class="records">
          <thead>
            <tr>
              <th>{nameTitle}</th>
              {columns.map(([name]) => (
                <th key={name}>{name}</th>
              ))}
            </tr>
          </thead>
          <IncrementalList
            all={shown}
            size={ROWS_PER_BATCH}
            end="tbody"
            renderChunk={(records, start) => (
              <tbody key={start}>
                {records.map((record, i) => (
                  <tr key={i}>
                    <td>
                      <b>{escapeInvisible(record.name)}</b>
                    </td>
                    {columns.map(([name, cell]) => (
                      <td key={name} data-label={name}>
                        {cell(record)}
                      </td>
                    ))}
                  </tr>
                ))}
              </tbody>
            )}
          />
        </table>
      )}
    </section>
  );
}

/** The store records a use about once an hour. */
export function formatLastUse(ms: number | null): string {
  if (ms === null) return t('Not recorded');
  return Date.now() - ms < 3_600_000 ? t('Within the last hour') : formatDayAndTime(ms);
}
