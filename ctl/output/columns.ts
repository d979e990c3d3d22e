/** Borderless tables that fit the terminal width. When output is piped, each row stays on one line for grep. */
import type { Context } from '../context/context.ts';
import { wrapText } from './wrap.ts';

const COLUMN_GAP = '  ';
/** If less width than this remains, the last column moves to its own line. */
const WRAP_WIDTH_MIN = 20;

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => string | number | undefined;
  /** Omitted if it is empty in every row, and moved to a second line if the terminal is too narrow. */
  readonly isOptional?: boolean;
}

interface RenderedColumn {
  readonly title: string;
  readonly isOptional: boolean;
  readonly cells: readonly string[];
  readonly width: number;
}

/**
 * Neutralizes control characters. Any user with write access could have supplied the text, and terminals interpret
 * them.
 */
export function sanitizeForTerminal(text: string): string {
  return text
    .replace(/[\p{Cc}\p{Zl}\p{Zp}]/gu, ' ')
    .replace(/[\p{Bidi_Control}\p{Cs}]/gu, '?')
    .trimEnd();
}

export const getTerminalWidth = ({ io }: Context): number =>
  (io.stdout as { columns?: number }).columns || Number.POSITIVE_INFINITY;

/** Prints text wrapped to the terminal width. Leading spaces also indent the continuation lines. */
export function printText(context: Context, text: string): void {
  const line = sanitizeForTerminal(text);
  const width = getTerminalWidth(context);
  const indent = ' '.repeat(Math.min(line.length - line.trimStart().length, WRAP_WIDTH_MIN));
  const availableWidth = Math.max(width - indent.length - COLUMN_GAP.length, WRAP_WIDTH_MIN);
  context.print(
    line.length <= width ? line : indent + wrapText(line.trimStart(), availableWidth).join(`\n${indent}${COLUMN_GAP}`),
  );
}

/** The last column is free text and wraps. Other cells are never truncated, because users copy them. */
export function formatColumns<Row>(columns: readonly Column<Row>[], rows: readonly Row[], width: number): string[] {
  const rendered = columns.map((column) => renderColumn(column, rows));
  const last = rendered.pop()!;
  const { shown, moved } = fitColumns(rendered, width);
  const indent = ' '.repeat(measureColumns(shown));
  const availableWidth = width - indent.length;
  const isInline = availableWidth >= Math.min(WRAP_WIDTH_MIN, last.width);
  const wrap = (text: string, max: number): string[] => (text.length <= max ? [text] : wrapText(text, max));
  const join = (cell: (column: RenderedColumn) => string, end: string): string =>
    [...shown.map((column) => cell(column).padEnd(column.width)), end].join(COLUMN_GAP).trimEnd();
  const lines = [join(({ title }) => title, isInline && last.cells.some(Boolean) ? last.title : '')];
  for (const [row, text] of last.cells.entries()) {
    const [first = '', ...more] = isInline ? wrap(text, availableWidth) : [];
    lines.push(
      join(({ cells }) => cells[row] || '-', first),
      ...more.map((line) => indent + line),
    );
    const labeled = moved.flatMap(({ title, cells }) => (cells[row] ? `${title.toLowerCase()} ${cells[row]}` : []));
    const below = [...labeled, isInline ? '' : text].filter(Boolean).join('; ');
    if (below !== '')
      lines.push(...wrap(below, Math.max(width - COLUMN_GAP.length, WRAP_WIDTH_MIN)).map((line) => COLUMN_GAP + line));
  }
  return lines;
}

/** Drops the empty optional columns. Moves other optional columns below the row, from the right, until the rest fit. */
function fitColumns(
  columns: readonly RenderedColumn[],
  width: number,
): { shown: RenderedColumn[]; moved: RenderedColumn[] } {
  const shown = columns.filter(({ isOptional, cells }) => !isOptional || cells.some(Boolean));
  const moved: RenderedColumn[] = [];
  for (const column of shown.filter(({ isOptional }) => isOptional).reverse()) {
    if (measureColumns(shown) - COLUMN_GAP.length > width) moved.unshift(...shown.splice(shown.indexOf(column), 1));
  }
  return { shown, moved };
}

/** Includes the gap after the last column. */
const measureColumns = (columns: readonly RenderedColumn[]): number =>
  columns.reduce((sum, column) => sum + column.width + COLUMN_GAP.length, 0);

function renderColumn<Row>({ title, cell, isOptional = false }: Column<Row>, rows: readonly Row[]): RenderedColumn {
  const cells = rows.map((row) => sanitizeForTerminal(String(cell(row) ?? '')));
  return { title, isOptional, cells, width: cells.reduce((max, { length }) => Math.max(max, length), title.length) };
}

export function printColumns<Row>(context: Context, columns: readonly Column<Row>[], rows: readonly Row[]): void {
  context.print(formatColumns(columns, rows, getTerminalWidth(context)).join('\n'));
}
