/**
 * Limits the nesting depth of a Handlebars template before it is parsed. The Handlebars parser and compiler are
 * recursive and take quadratic time on nested input.
 */
import { NESTING_MAX } from '../../lib/go-template/parser.ts';

const TAG = /\{\{[{~&]?(?:!--[\s\S]*?--|[^}]*)/g;
const BLOCK_OPEN = /^\{\{~?\s*(?:#|\^\s*[^\s}~])/;
const BLOCK_CLOSE = /^\{\{~?\s*\//;
/** A chained `else` is parsed as a block nested inside the preceding block. */
const CHAINED_ELSE = /^\{\{~?\s*else\s+[^\s}~]/;

/** Returns `text`, or throws if its blocks and parentheses are nested too deeply. */
export function checkNestingDepth(text: string): string {
  /** Nesting levels added by each open block, including its `else if` branches. */
  const levels: number[] = [];
  let depth = 0;
  for (const { 0: tag, index } of text.matchAll(TAG)) {
    if (tag.startsWith('{{!')) continue;
    if (BLOCK_OPEN.test(tag)) {
      levels.push(1);
      depth++;
    } else if (BLOCK_CLOSE.test(tag)) depth -= levels.pop() ?? 0;
    else if (CHAINED_ELSE.test(tag) && levels.length > 0) {
      levels[levels.length - 1]!++;
      depth++;
    }
    if (depth + measureParenDepth(tag) > NESTING_MAX) {
      const line = text.slice(0, index).split('\n').length;
      throw new Error(`line ${line}: blocks or parentheses are nested more than ${NESTING_MAX} levels deep`);
    }
  }
  return text;
}

function measureParenDepth(tag: string): number {
  let open = 0;
  let maxDepth = 0;
  for (const [char] of tag.matchAll(/[()]/g)) {
    open += char === '(' ? 1 : -1;
    maxDepth = Math.max(maxDepth, open);
  }
  return maxDepth;
}
