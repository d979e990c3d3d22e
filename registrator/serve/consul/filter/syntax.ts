/**
 * Parses Consul filter expressions (go-bexpr), such as `ServiceMeta.zone == eu and "v1" in ServiceTags`. Error messages
 * match Consul's: they report the furthest position reached and the tokens expected there.
 */
import { byteStringToUtf8, utf8ToByteString } from '../../../../core/util/bytes.ts';
import { unquoteString } from '../../../../lib/go-template/literals.ts';

export type Operator = 'Equal' | 'In' | 'Is Empty' | 'Matches';

/** A test of a single value. `value` is empty for `Is Empty`. */
export interface Comparison {
  readonly kind: 'comparison';
  readonly selector: readonly string[];
  readonly operator: Operator;
  readonly negated: boolean;
  readonly value: string;
}

export type Expression =
  | Comparison
  | { readonly kind: 'and' | 'or'; readonly left: Expression; readonly right: Expression }
  | { readonly kind: 'not'; readonly inner: Expression };

/** The message matches Consul's. */
export class FilterError extends Error {
  override name = 'FilterError';
}

/** Maximum expression length, in characters. */
export const FILTER_CHARS_MAX = 4_096;
/** Maximum number of comparisons per expression. */
export const COMPARISONS_MAX = 100;
/** Maximum nesting depth of parentheses and `not`. */
export const DEPTH_MAX = 50;

/** Operators that appear between a selector and a value. Surrounding spaces are optional only for `==` and `!=`. */
const INFIX: readonly (readonly [words: readonly string[], Operator, negated: boolean])[] = [
  [['=='], 'Equal', false],
  [['!='], 'Equal', true],
  [['contains'], 'In', false],
  [['not', 'contains'], 'In', true],
  [['matches'], 'Matches', false],
  [['not', 'matches'], 'Matches', true],
];
const SPACE = ' \t\r\n';

/** @throws FilterError if the expression is invalid */
export function parseFilter(text: string): Expression {
  if (text.length > FILTER_CHARS_MAX) throw new FilterError(`filters are limited to ${FILTER_CHARS_MAX} characters`);
  return new Parser(text).parse();
}

/**
 * Backtracking parser. Each method returns undefined, without consuming input, if its rule does not match at the
 * current position.
 */
class Parser {
  readonly #text: string;
  #at = 0;
  #furthest = 0;
  readonly #expected = new Set<string>();
  #depth = 0;
  #comparisons = 0;

  constructor(text: string) {
    this.#text = text;
  }

  parse(): Expression {
    this.#space();
    const whole = this.#either();
    this.#space();
    if (whole !== undefined && this.#at === this.#text.length) return whole;
    if (whole !== undefined) this.#miss('EOF');
    const wanted = [...this.#expected].filter((one) => one !== 'EOF').sort();
    if (this.#expected.has('EOF')) wanted.push('EOF');
    const last = wanted.pop();
    const list = wanted.length === 0 ? last : `${wanted.join(', ')} or ${last}`;
    throw new FilterError(`${this.#place(this.#furthest)}: no match found, expected: ${list}`);
  }

  #either(): Expression | undefined {
    return this.#chain('or', () => this.#chain('and', () => this.#negation()));
  }

  #chain(kind: 'and' | 'or', part: () => Expression | undefined): Expression | undefined {
    let left = part();
    while (left !== undefined) {
      const back = this.#at;
      const right = this.#space() && this.#literal(kind) && this.#space() ? part() : undefined;
      if (right === undefined) {
        this.#at = back;
        break;
      }
      left = { kind, left, right };
    }
    return left;
  }

  #negation(): Expression | undefined {
    const back = this.#at;
    if (++this.#depth > DEPTH_MAX)
      throw new FilterError(`filters are limited to ${DEPTH_MAX} levels of parentheses and "not"`);
    const inner = this.#literal('not') && this.#space() ? this.#negation() : undefined;
    if (inner === undefined) this.#at = back;
    const found: Expression | undefined = inner === undefined ? this.#group() : { kind: 'not', inner };
    this.#depth--;
    return found;
  }

  #group(): Expression | undefined {
    const back = this.#at;
    if (this.#literal('(')) {
      this.#space();
      const inner = this.#either();
      if (inner !== undefined) {
        this.#space();
        return this.#literal(')') ? inner : this.#fail('grouping', 'Unmatched parentheses');
      }
    }
    this.#at = back;
    return this.#comparison();
  }

  #comparison(): Expression | undefined {
    const back = this.#at;
    const selector = this.#selector();
    if (selector !== undefined) {
      const after = this.#at;
      for (const [words, operator, negated] of INFIX) {
        this.#at = after;
        const value = this.#words(words, operator === 'Equal') ? this.#value() : undefined;
        if (value !== undefined) return this.#counted({ selector, operator, negated, value });
      }
      for (const words of [['is'], ['is', 'not']]) {
        this.#at = after;
        if (!this.#words(words) || !this.#literal('empty')) continue;
        return this.#counted({ selector, operator: 'Is Empty', negated: words.length > 1, value: '' });
      }
    }
    this.#at = back;
    const value = this.#value();
    if (value !== undefined) {
      const after = this.#at;
      for (const words of [['in'], ['not', 'in']]) {
        this.#at = after;
        if (!this.#words(words)) continue;
        const container = this.#selector() ?? this.#fail('match', 'Invalid selector');
        return this.#counted({ selector: container, operator: 'In', negated: words.length > 1, value });
      }
    }
    this.#at = back;
    return undefined;
  }

  #counted(fields: Omit<Comparison, 'kind'>): Comparison {
    if (++this.#comparisons > COMPARISONS_MAX)
      throw new FilterError(`filters are limited to ${COMPARISONS_MAX} comparisons`);
    return { kind: 'comparison', ...fields };
  }

  /** Consumes keywords surrounded by whitespace, which is optional if `tight` is set. */
  #words(words: readonly string[], tight = false): boolean {
    const space = (): boolean => this.#space() || tight;
    return space() && words.every((word) => this.#literal(word) && space());
  }

  /** Parses a selector such as `Service.Meta["any key"]`. */
  #selector(): string[] | undefined {
    const first = this.#identifier();
    if (first === undefined) return undefined;
    const path = [first];
    for (;;) {
      const back = this.#at;
      const next = this.#literal('.') ? this.#identifier() : this.#literal('[') ? this.#index() : undefined;
      if (next === undefined) {
        this.#at = back;
        return path;
      }
      path.push(next);
    }
  }

  #index(): string {
    this.#space();
    const key = this.#string() ?? this.#fail('index', 'Invalid index');
    this.#space();
    return this.#literal(']') ? key : this.#fail('index', 'Unclosed index expression');
  }

  #identifier(): string | undefined {
    const [name] = this.#match(/[a-zA-Z][a-zA-Z0-9_]*/y) ?? [];
    this.#miss(name === undefined ? '[a-zA-Z]' : '[a-zA-Z0-9_]');
    return name;
  }

  /** Parses a bare word, number or string. */
  #value(): string | undefined {
    return this.#selector()?.join('.') ?? this.#number() ?? this.#string();
  }

  #number(): string | undefined {
    const [number] = this.#match(/-?(?:0|[1-9]\d*)(?:\.\d+)?/y) ?? [];
    if (number === undefined) {
      for (const start of ['"-"', '"0"', '[1-9]']) this.#miss(start);
      return undefined;
    }
    const next = this.#text[this.#at] ?? ')';
    return next === ')' || SPACE.includes(next) ? number : this.#fail('number', 'Invalid number literal');
  }

  #string(): string | undefined {
    const start = this.#at;
    const quote = ['"', '`'].find((one) => this.#literal(one));
    if (quote === undefined) return undefined;
    const end = this.#text.indexOf(quote, this.#at);
    this.#at = end < 0 ? this.#text.length : end + 1;
    if (end < 0) this.#fail('string', 'Unterminated string literal');
    const value = unquoteString(utf8ToByteString(this.#text.slice(start, this.#at)));
    if (value !== undefined) return byteStringToUtf8(value);
    this.#at = start;
    return this.#fail('string', 'invalid syntax');
  }

  #space(): boolean {
    const found = this.#match(/[ \t\r\n]+/y) !== undefined;
    this.#miss('[ \\t\\r\\n]');
    return found;
  }

  #literal(word: string): boolean {
    const found = this.#text.startsWith(word, this.#at);
    if (found) this.#at += word.length;
    else this.#miss(JSON.stringify(word));
    return found;
  }

  #match(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text) ?? undefined;
    this.#at += found?.[0].length ?? 0;
    return found;
  }

  /** Records a token that was expected at the current position. */
  #miss(expected: string): void {
    if (this.#at < this.#furthest) return;
    if (this.#at > this.#furthest) this.#expected.clear();
    this.#furthest = this.#at;
    this.#expected.add(expected);
  }

  #fail(rule: string, message: string): never {
    throw new FilterError(`${this.#place(this.#at)}: rule "${rule}": ${message}`);
  }

  /** Formats a position as its 1-based line and column, followed by its byte offset. */
  #place(at: number): string {
    const before = this.#text.slice(0, at);
    const lines = before.split('\n');
    return `${lines.length}:${[...lines.at(-1)!].length + 1} (${Buffer.byteLength(before)})`;
  }
}
