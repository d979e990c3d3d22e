/** Separates a shell script's code from its text, so that a message or a URL is never mistaken for a command. */
import { constants } from 'node:os';

/** Replaces each piece of text. It is a word character, so the surrounding words stay intact. */
const PLACEHOLDER = '_';
/** Anything that is nested deeper counts as text. */
const DEPTH_MAX = 32;
const TOKEN_PATTERN = new RegExp(
  [
    /(?<comment>(?<=^|[\s;&|(])#.*|\\\n)/,
    /\\(?<escaped>\W)|'(?<quoted>[^']*)'?|\$'(?<dollarQuoted>(?:\\[\s\S]|[^'\\])*)'?/,
    /<<<|<<-?[ \t]*['"\\]?(?<delimiter>[\w-]+)['"]?/,
    /(?<expansion>\$[{[]|(?<=\w)\[(?=[^[\]\n]*\]\+?=))|(?<fallThrough>;;?&)/,
    /\w+|[\s\S]/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'y',
);
/** What is special between double quotes. */
const STRING_TOKEN_PATTERN = /\\["\\$`]|\$\(|[\s\S]/y;
/** What is special in `${...}`, `$[...]` and a subscript. */
const EXPANSION_TOKEN_PATTERN = /\\[\s\S]|'(?<quoted>[^']*)'|\$[({]|[\s\S]/y;

/**
 * Removes comments, and replaces quoted text, escaped characters and here-documents with a placeholder. Quoted text that
 * the shell runs is code: command substitutions, and the arguments of `trap` and `eval`, which keep single quotes.
 * An `&` in arithmetic, an expansion or a case terminator is replaced too, because it starts no job.
 */
export function extractCode(script: string): string {
  return new Scanner(script).readCode(0);
}

class Scanner {
  readonly #script: string;
  #position = 0;

  constructor(script: string) {
    this.#script = script;
  }

  /** Reads through `closer`, or to the end of the script. */
  readCode(depth: number, closer?: string): string {
    if (depth > DEPTH_MAX) return PLACEHOLDER;
    let code = '';
    let runsArguments = false;
    const delimiters: string[] = [];
    const reduce = (text: string, substitutions = ''): string => {
      if (isSignalList(text)) return text;
      return runsArguments ? `'${new Scanner(text).readCode(depth + 1)}'` : PLACEHOLDER + substitutions;
    };
    for (let match = this.#next(TOKEN_PATTERN); match !== null; match = this.#next(TOKEN_PATTERN)) {
      const [token] = match;
      const { comment, escaped, quoted, dollarQuoted, delimiter, expansion, fallThrough } = match.groups!;
      const text = escaped ?? quoted ?? dollarQuoted;
      if (token === closer) return code + token;
      if (text !== undefined) code += reduce(text);
      else if (token === '"') code += reduce(...this.#readString(depth));
      else if (token === '(') code += token + this.#readParentheses(depth + 1);
      else if (expansion !== undefined) code += token + this.#readExpansion(depth + 1, token === '${' ? '}' : ']');
      else if (fallThrough !== undefined) code += ';;';
      // A shift in an arithmetic expression looks the same, but has no closing line.
      else if (delimiter !== undefined && this.#findLineEnd(delimiter) !== undefined) {
        delimiters.push(delimiter);
        code += PLACEHOLDER;
      } else if (comment === undefined) code += token;
      if (token === 'trap' || token === 'eval') runsArguments = true;
      else if (/^[\n;&|]+$/.test(token)) runsArguments = false;
      if (token !== '\n') continue;
      for (const each of delimiters.splice(0)) this.#position = this.#findLineEnd(each) ?? this.#position;
    }
    return code;
  }

  /** Reads through the closing parenthesis. As in bash, `((` is arithmetic only if it is closed by `))`. */
  #readParentheses(depth: number): string {
    if (!this.#skip('(')) return this.readCode(depth, ')');
    const inner = this.readCode(depth, ')');
    return this.#skip(')') ? `(${inner.replaceAll('&', PLACEHOLDER)})` : `(${inner}${this.readCode(depth, ')')}`;
  }

  /** Reads through `closer`. Operators and `#` are ordinary characters here. */
  #readExpansion(depth: number, closer: '}' | ']'): string {
    if (depth > DEPTH_MAX) return PLACEHOLDER;
    let code = '';
    const reduce = (text: string, substitutions = ''): string =>
      isSignalList(text) ? text : PLACEHOLDER + substitutions;
    for (let match = this.#next(EXPANSION_TOKEN_PATTERN); match !== null; match = this.#next(EXPANSION_TOKEN_PATTERN)) {
      const [token] = match;
      if (token === closer) return code + token;
      if (token === '"') code += reduce(...this.#readString(depth));
      else if (token === '$(') code += token + this.#readParentheses(depth + 1);
      else if (token === '${') code += token + this.#readExpansion(depth + 1, '}');
      else if (token === '[' && closer === ']') code += token + this.#readExpansion(depth + 1, closer);
      else code += token === '&' || token.length > 1 ? reduce(match.groups!.quoted ?? token) : token;
    }
    return code;
  }

  /** Reads through the closing double quote. */
  #readString(depth: number): [text: string, substitutions: string] {
    let text = '';
    let substitutions = '';
    for (let match = this.#next(STRING_TOKEN_PATTERN); match !== null; match = this.#next(STRING_TOKEN_PATTERN)) {
      const [token] = match;
      if (token === '"') break;
      if (token === '$(' || token === '`') {
        const substitution =
          token + (token === '`' ? this.readCode(depth + 1, token) : this.#readParentheses(depth + 1));
        substitutions += substitution;
        text += substitution;
      } else text += token.at(-1);
    }
    return [text, substitutions];
  }

  /** Returns the position after the line that closes a here-document. */
  #findLineEnd(delimiter: string): number | undefined {
    const pattern = new RegExp(`^\\t*${delimiter}$\\n?`, 'gm');
    pattern.lastIndex = this.#position;
    return pattern.test(this.#script) ? pattern.lastIndex : undefined;
  }

  #skip(character: string): boolean {
    const isNext = this.#script[this.#position] === character;
    if (isNext) this.#position++;
    return isNext;
  }

  #next(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#position;
    const match = pattern.exec(this.#script);
    this.#position += match?.[0].length ?? 0;
    return match;
  }
}

/** A list such as `"HUP TERM"` has to be quoted before it can be stored in a variable and passed to `trap`. */
function isSignalList(text: string): boolean {
  return text.split(' ').every((word) => Object.hasOwn(constants.signals, word.replace(/^(?:SIG)?/, 'SIG')));
}
