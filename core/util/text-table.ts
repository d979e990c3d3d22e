/** Text tables in the style of etcdctl's `-w table`: bordered, with uppercase headers and right-aligned cells. */

/** Longer cells are word-wrapped. */
const CELL_WIDTH_MAX = 30;

/** Formats a table as an array of lines. Cells must not contain line breaks. */
export function formatTableLines(headers: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const titles = headers.map((title) => title.replaceAll('_', ' ').toUpperCase());
  const cells = rows.map((row) => row.map(wrapCell));
  const widths = titles.map((title, i) =>
    Math.max(title.length, ...cells.flatMap((row) => row[i]!.map((line) => line.length))),
  );
  const rule = `+${widths.map((width) => '-'.repeat(width + 2)).join('+')}+`;
  const lines = [rule, formatRow(titles.map((title, i) => padCenter(title, widths[i]!))), rule];
  for (const row of cells) {
    const height = Math.max(...row.map((cell) => cell.length));
    for (let line = 0; line < height; line++) {
      lines.push(formatRow(row.map((cell, i) => (cell[line] ?? '').padStart(widths[i]!))));
    }
  }
  if (rows.length > 0) lines.push(rule);
  return lines;
}

const formatRow = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;

function padCenter(text: string, width: number): string {
  const left = Math.floor((width - text.length) / 2);
  return text.padStart(text.length + left).padEnd(width);
}

function wrapCell(cell: string): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of cell.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > CELL_WIDTH_MAX) {
      lines.push(line);
      line = word;
    } else line = line === '' ? word : `${line} ${word}`;
  }
  return [...lines, line];
}
