import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseSync } from 'vite';
import { expect, it } from 'vitest';

/** Checks for code patterns that hide bugs and that no lint rule covers. */

const root = fileURLToPath(new URL('../..', import.meta.url));
const sources = execFileSync('git', ['ls-files', '-co', '--exclude-standard', '*.ts', '*.tsx', '*.mjs'], { cwd: root })
  .toString()
  .trim()
  .split('\n');

interface Node {
  readonly type: string;
  readonly start: number;
  readonly argument?: Node;
}

/** Calls `visit` with each node of a syntax tree and its parent. */
function walk(node: Node, parent: Node | undefined, visit: (node: Node, parent: Node | undefined) => void): void {
  visit(node, parent);
  for (const child of Object.values(node).flat()) if (typeof child?.type === 'string') walk(child, node, visit);
}

/** Finds literals spread into other literals, which bypass the compiler's excess property check. */
function findLiteralSpreads(name: string, text: string): string[] {
  const found: string[] = [];
  // Parsing every file would take half a minute.
  if (!/\.\.\.[\s(]*[[{/]/.test(text)) return found;
  walk(parseSync(name, text).program as Node, undefined, ({ type, argument, start }, parent) => {
    if (type !== 'SpreadElement') return;
    const literalType = parent?.type === 'ObjectExpression' ? 'ObjectExpression' : 'ArrayExpression';
    if (argument?.type === literalType) found.push(`${name}:${text.slice(0, start).split('\n').length}`);
  });
  return found;
}

it('does not spread a literal into another literal', () => {
  expect(
    findLiteralSpreads('x.ts', 'f({\n  ...{ a: 1 },\n  ...b,\n  ...(c ? { d: 1 } : {}),\n}, ...[1], [...e])'),
  ).toEqual(['x.ts:2', 'x.ts:5']);
  const found = sources.flatMap((name) => {
    try {
      return findLiteralSpreads(name, readFileSync(`${root}/${name}`, 'utf8'));
    } catch (error) {
      // The file was deleted, but the deletion is not committed yet.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
  expect(found).toEqual([]);
});
