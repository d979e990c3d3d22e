import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { RULES, type Rule } from '../../../model/access/presets.ts';
import { SYSTEM_PREFIX } from '../../../model/prefixes.ts';

const PAGE = fileURLToPath(new URL('../../../docs/keys.md', import.meta.url));
const TABLE = /(?<=<!-- Generated: .* -->\n\n)(?:\|.*\n)+/;
const PLACEHOLDERS = { prefix: '<prefix>', service: '<service>/', node: '<node>/' };

function toCells({ prefixes, scopedBy, read = [], readwrite = [] }: Rule): string[] {
  const keys = prefixes
    .map((prefix) => prefix.replace(SYSTEM_PREFIX, '') + (scopedBy === undefined ? '' : PLACEHOLDERS[scopedBy]))
    .map((prefix) => (prefix === '' ? 'All keys' : `\`${prefix}\``));
  return [keys, read, readwrite].map((cell) => cell.join(', '));
}

/** Aligns the columns as the formatter does. */
function formatTable(head: string[], rows: string[][]): string {
  const widths = head.map((title, i) => Math.max(title.length, ...rows.map((row) => row[i]!.length)));
  return [head, widths.map((width) => '-'.repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, i) => cell.padEnd(widths[i]!)).join(' | ')} |\n`)
    .join('');
}

it("docs/keys.md lists each preset's permissions", async () => {
  const page = readFileSync(PAGE, 'utf8');
  const table = formatTable(['Prefix', 'read', 'readwrite'], RULES.map(toCells));
  expect(page).toMatch(TABLE);
  await expect(page.replace(TABLE, table)).toMatchFileSnapshot(PAGE);
});
