import type { MarkdownRenderer } from 'vitepress';

/** With this many columns, the description no longer fits beside the others. */
const MIN_COLUMNS = 4;

/** Marks wide tables of flags or fields and labels their cells, so that the stylesheet can show them as lists. */
export function markDefinitionTables(md: MarkdownRenderer): void {
  md.core.ruler.push('definition_tables', ({ tokens }) => {
    let labels: string[] = [];
    let column = 0;
    for (const [i, token] of tokens.entries()) {
      const isMarked = labels.length >= MIN_COLUMNS && labels.at(-1) === 'Description';
      if (token.type === 'table_open') labels = [];
      if (token.type === 'tr_open') column = 0;
      if (token.type === 'th_open') labels.push(tokens[i + 1]!.content);
      if (token.type === 'tbody_open' && isMarked) token.attrSet('class', 'definitions');
      if (token.type === 'td_open' && isMarked) token.attrSet('data-label', labels[column++]!);
    }
  });
}
