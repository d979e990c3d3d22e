/** Finds what an include file leaves open, by the rules of Caddy's lexer (caddyconfig/caddyfile/lexer.go). */
import { isAtLeast } from '../common/build.ts';
import type { ProxyBuild } from '../common/setup.ts';
import { type BoundaryFault, createFault } from '../includes/boundary.ts';

const SPACE = /\p{White_Space}/u;
const HEREDOC_START = /<<([\w-]+)\r*\n/y;
/** Caddy substitutes these before it reads any token, also in comments. The group is the default value. */
const VARIABLE = /\{\$[^:}]*(?::([^}]*))?\}/g;

export function checkCaddyBoundary(source: string, build: ProxyBuild): BoundaryFault | undefined {
  const variable = source.indexOf('{$', source.lastIndexOf('}'));
  if (variable !== -1) return createFault('unclosed "{$"', source, variable);
  const text = `${source.replaceAll(VARIABLE, (_, fallback = 'value') => fallback)}\n`;
  const hasHeredocs = isAtLeast(build, '2.7');
  const blocks: number[] = [];
  let word = '';
  let [isComment, isEscaped, isLineOpen] = [false, false, false];
  for (let at = 0; at < text.length; at++) {
    const char = text[at]!;
    if (char === '\\' && !isEscaped) isEscaped = true;
    else if (SPACE.test(char)) {
      if (char === '\r') continue;
      if (word === '{') blocks.push(at);
      if (word === '}' && blocks.pop() === undefined) return createFault('unmatched "}"', text, at);
      word = '';
      // A backslash anywhere in a comment escapes the line break too.
      if (char === '\n') [isLineOpen, isComment, isEscaped] = [isLineOpen && isEscaped, false, false];
    } else if (isComment || (char === '#' && word === '')) isComment = true;
    else {
      const enclosed = word === '' ? readEnclosed(text, at, isEscaped, hasHeredocs) : undefined;
      if (enclosed?.last === -1) return createFault(`unclosed ${enclosed.kind}`, text, at);
      if (enclosed === undefined) word += isEscaped ? `\\${char}` : char;
      else at = enclosed.last;
      [isLineOpen, isEscaped] = [true, false];
    }
  }
  if (blocks.length > 0) return createFault('unclosed "{"', text, blocks.at(-1)!);
  return isLineOpen ? createFault('a backslash continues the last line', text, text.length - 1) : undefined;
}

interface EnclosedToken {
  readonly kind: string;
  /** The offset of its last character, or -1 if it does not end. */
  readonly last: number;
}

function readEnclosed(
  text: string,
  start: number,
  isEscaped: boolean,
  hasHeredocs: boolean,
): EnclosedToken | undefined {
  if (text[start] === '`') return { kind: 'backtick', last: text.indexOf('`', start + 1) };
  if (text[start] === '"') {
    // A backslash before the opening quote escapes the character after that quote.
    let at = start + (isEscaped ? 2 : 1);
    while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
    return { kind: 'quote', last: at < text.length ? at : -1 };
  }
  HEREDOC_START.lastIndex = start;
  const marker = hasHeredocs && !isEscaped ? HEREDOC_START.exec(text)?.[1] : undefined;
  if (marker === undefined) return undefined;
  const end = text.indexOf(marker, HEREDOC_START.lastIndex);
  return { kind: 'heredoc', last: end === -1 ? -1 : end + marker.length - 1 };
}
