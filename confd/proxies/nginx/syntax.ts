/** Splits nginx's configuration language into directives, without interpreting them. */

export interface Directive {
  readonly words: readonly string[];
  /** Offsets in the text. `end` is just past the `;` or `}`. */
  readonly start: number;
  readonly end: number;
  /** Set for a block. */
  readonly children?: readonly Directive[];
}

/** A comment, a quoted word, punctuation, or a bare word, which may contain `${name}`. */
const TOKEN = /#[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[;{}]|(?:\\.|\$\{|[^\s;{\\])+/gs;

/** Drops an unfinished directive. Reporting errors is left to nginx. */
export function parseDirectives(text: string): Directive[] {
  const tokens = text.matchAll(TOKEN);
  const parseBlock = (): { children: Directive[]; end: number } => {
    const children: Directive[] = [];
    let [words, start]: [string[], number] = [[], 0];
    for (let next = tokens.next(); !next.done; next = tokens.next()) {
      const { 0: token, index } = next.value;
      if (token === '}') return { children, end: index + 1 };
      if (token === ';' || token === '{') {
        children.push({ words, start, ...(token === '{' ? parseBlock() : { end: index + 1 }) });
        words = [];
      } else if (!token.startsWith('#')) {
        if (words.length === 0) start = index;
        words.push(token.replace(/^(["'])(.*)\1$/s, '$2'));
      }
    }
    return { children, end: text.length };
  };
  return parseBlock().children;
}
