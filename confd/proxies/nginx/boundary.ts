/** Finds what an include file leaves open, by the rules of nginx's lexer (ngx_conf_read_token). */
import { type BoundaryFault, createFault } from '../includes/boundary.ts';

/** A comment, a quoted word, punctuation or a quote without its partner, or a bare word. */
const TOKEN = /#[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[;{}"']|(?:\\.?|\$\{+|[^ \t\r\n;{\\])+/gs;
/** A long string or comment, a line comment, a quoted string, or a brace. */
const LUA_TOKEN = /(?:--)?\[(=*)\[.*?(?:\]\1\]|$)|--[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[{}]/gs;

export function checkNginxBoundary(text: string): BoundaryFault | undefined {
  const tokens = new RegExp(TOKEN);
  const blocks: number[] = [];
  /** The first word of the unfinished directive. */
  let directive: RegExpExecArray | undefined;
  for (let match = tokens.exec(text); match !== null; match = tokens.exec(text)) {
    const { 0: token, index } = match;
    if (token === '"' || token === "'") return createFault('unclosed quote', text, index);
    if (token === '{' && directive?.[0].endsWith('_by_lua_block')) {
      const end = findLuaEnd(text, index);
      if (end === undefined) return createFault('unclosed "{"', text, index);
      tokens.lastIndex = end;
    } else if (token === '{') blocks.push(index);
    else if (token === '}' && directive !== undefined) break;
    else if (token === '}' && blocks.pop() === undefined) return createFault('unmatched "}"', text, index);
    if (token === ';' || token === '{' || token === '}') directive = undefined;
    else if (!token.startsWith('#')) directive ??= match;
  }
  if (directive !== undefined) return createFault('missing ";"', text, directive.index);
  return blocks.length > 0 ? createFault('unclosed "{"', text, blocks.at(-1)!) : undefined;
}

/** The Lua module reads its blocks by Lua's rules. Returns the offset past the block that opens at `start`. */
function findLuaEnd(text: string, start: number): number | undefined {
  let depth = 0;
  for (const { 0: token, index } of text.slice(start).matchAll(LUA_TOKEN)) {
    if (token === '{') depth++;
    else if (token === '}' && --depth === 0) return start + index + 1;
  }
  return undefined;
}
