/**
 * Limits how deep the parts of a Handlebars template are nested, before its text is parsed. The package's parser and
 * compiler recurse, and need quadratic time for what is nested.
 */
import { NESTING_MAX } from '../../lib/go-template/parser.ts';

const TAG = /\{\{[{~&]?(?:!--[\s\S]*?--|[^}]*)/g;
const OPENS = /^\{\{~?\s*(?:#|\^\s*[^\s}~])/;
const CLOSES = /^\{\{~?\s*\//;
/** Is read as a block inside the one before it. */
const CONTINUES = /^\{\{~?\s*else\s+[^\s}~]/;

/** Returns `text`, or throws if its blocks and parentheses are nested too deep. */
export function expectFlat(text: string): string {
  /** For each open block, the levels that it has with its `else if` parts. */
  const levels: number[] = [];
  let depth = 0;
  for (const { 0: tag, index } of text.matchAll(TAG)) {
    if (tag.startsWith('{{!')) continue;
    if (OPENS.test(tag)) {
      levels.push(1);
      depth++;
    } else if (CLOSES.test(tag)) depth -= levels.pop() ?? 0;
    else if (CONTINUES.test(tag) && levels.length > 0) {
      levels[levels.length - 1]!++;
      depth++;
    }
    if (depth + parentheses(tag) > NESTING_MAX) {
      const line = text.slice(0, index).split('\n').length;
      throw new Error(`line ${line}: blocks or parentheses are nested more than ${NESTING_MAX} levels deep`);
    }
  }
  return text;
}

function parentheses(tag: string): number {
  let open = 0;
  let most = 0;
  for (const [char] of tag.matchAll(/[()]/g)) {
    open += char === '(' ? 1 : -1;
    most = Math.max(most, open);
  }
  return most;
}
