/**
 * Parses Consul filter expressions (go-bexpr), such as `ServiceMeta.zone == eu and "v1" in ServiceTags`. Error messages
 * match Consul's: they report the furthest position reached and the tokens expected there.
 */
import { byteStringToUtf8, utf8ToByteString } from '../../../../core/util/bytes.ts';
import { unquoteString } from '../../../../lib/go-template/literals.ts';

export type Operator = 'Equal' | 'In' | 'Is Empty' | 'Matches';

/** A test of a single value. `value` is empty for `Is Empty`. */
export interface FilterComparison {
  readonly kind: 'comparison';
  readonly selector: readonly string[];
  readonly operator: Operator;
  readonly negated: boolean;
  readonly value: string;
}

export type Expression =
  | FilterComparison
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
const INFIX_OPERATORS: readonly (readonly [words: readonly string[], Operator, negated: boolean])[] = [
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
  #position = 0;
  #furthestPosition = 0;
  readonly #expectedTokens = new Set<string>();
  #depth = 0;
  #comparisonCount = 0;

  constructor(text: string) {
    this.#text = text;
  }

  parse(): Expression {
    this.#skipWhitespace();
    const expression = this.#parseOr();
    this.#skipWhitespace();
    if (expression !== undefined && this.#position === this.#text.length) return expression;
    if (expression !== undefined) this.#recordExpected('EOF');
    const expected = [...this.#expectedTokens].filter((token) => token !== 'EOF').sort();
    if (this.#expectedTokens.has('EOF')) expected.push('EOF');
    const last = expected.pop();
    const list = expected.length === 0 ? last : `${expected.join(', ')} or ${last}`;
    throw new FilterError(`${this.#formatPosition(this.#furthestPosition)}: no match found, expected: ${list}`);
  }

  #parseOr(): Expression | undefined {
    return this.#parseChain('or', () => this.#parseChain('and', () => this.#parseNot()));
  }

  #parseChain(kind: 'and' | 'or', parseOperand: () => Expression | undefined): Expression | undefined {
    let left = parseOperand();
    while (left !== undefined) {
      const start = this.#position;
      const right =
        this.#skipWhitespace() && this.#acceptLiteral(kind) && this.#skipWhitespace() ? parseOperand() : undefined;
      if (right === undefined) {
        this.#position = start;
        break;
      }
      left = { kind, left, right };
    }
    return left;
  }

  #parseNot(): Expression | undefined {
    const start = this.#position;
    if (++this.#depth > DEPTH_MAX)
      throw new FilterError(`filters are limited to ${DEPTH_MAX} levels of parentheses and "not"`);
    const inner = this.#acceptLiteral('not') && this.#skipWhitespace() ? this.#parseNot() : undefined;
    if (inner === undefined) this.#position = start;
    const found: Expression | undefined = inner === undefined ? this.#parseGroup() : { kind: 'not', inner };
    this.#depth--;
    return found;
  }

  #parseGroup(): Expression | undefined {
    const start = this.#position;
    if (this.#acceptLiteral('(')) {
      this.#skipWhitespace();
      const inner = this.#parseOr();
      if (inner !== undefined) {
        this.#skipWhitespace();
        return this.#acceptLiteral(')') ? inner : this.#fail('grouping', 'Unmatched parentheses');
      }
    }
    this.#position = start;
    return this.#parseComparison();
  }

  #parseComparison(): Expression | undefined {
    const start = this.#position;
    const selector = this.#parseSelector();
    if (selector !== undefined) {
      const after = this.#position;
      for (const [words, operator, negated] of INFIX_OPERATORS) {
        this.#position = after;
        const value = this.#acceptWords(words, operator === 'Equal') ? this.#parseValue() : undefined;
        if (value !== undefined) return this.#createComparison({ selector, operator, negated, value });
      }
      for (const words of [['is'], ['is', 'not']]) {
        this.#position = after;
        if (!this.#acceptWords(words) || !this.#acceptLiteral('empty')) continue;
        return this.#createComparison({ selector, operator: 'Is Empty', negated: words.length > 1, value: '' });
      }
    }
    this.#position = start;
    const value = this.#parseValue();
    if (value !== undefined) {
      const after = this.#position;
      for (const words of [['in'], ['not', 'in']]) {
        this.#position = after;
        if (!this.#acceptWords(words)) continue;
        const container = this.#parseSelector() ?? this.#fail('match', 'Invalid selector');
        return this.#createComparison({ selector: container, operator: 'In', negated: words.length > 1, value });
      }
    }
    this.#position = start;
    return undefined;
  }

  #createComparison(fields: Omit<FilterComparison, 'kind'>): FilterComparison {
    if (++this.#comparisonCount > COMPARISONS_MAX)
      throw new FilterError(`filters are limited to ${COMPARISONS_MAX} comparisons`);
    return { kind: 'comparison', ...fields };
  }

  /** Consumes keywords surrounded by whitespace, which is optional if `tight` is set. */
  #acceptWords(words: readonly string[], tight = false): boolean {
    const space = (): boolean => this.#skipWhitespace() || tight;
    return space() && words.every((word) => this.#acceptLiteral(word) && space());
  }

  /** Parses a selector such as `Service.Meta["any key"]`. */
  #parseSelector(): string[] | undefined {
    const first = this.#parseIdentifier();
    if (first === undefined) return undefined;
    const path = [first];
    for (;;) {
      const start = this.#position;
      const next = this.#acceptLiteral('.')
        ? this.#parseIdentifier()
        : this.#acceptLiteral('[')
          ? this.#parseIndex()
          : undefined;
      if (next === undefined) {
        this.#position = start;
        return path;
      }
      path.push(next);
    }
  }

  #parseIndex(): string {
    this.#skipWhitespace();
    const key = this.#parseString() ?? this.#fail('index', 'Invalid index');
    this.#skipWhitespace();
    return this.#acceptLiteral(']') ? key : this.#fail('index', 'Unclosed index expression');
  }

  #parseIdentifier(): string | undefined {
    const [name] = this.#match(/[a-zA-Z][a-zA-Z0-9_]*/y) ?? [];
    this.#recordExpected(name === undefined ? '[a-zA-Z]' : '[a-zA-Z0-9_]');
    return name;
  }

  /** Parses a bare word, number or string. */
  #parseValue(): string | undefined {
    return this.#parseSelector()?.join('.') ?? this.#parseNumber() ?? this.#parseString();
  }

  #parseNumber(): string | undefined {
    const [number] = this.#match(/-?(?:0|[1-9]\d*)(?:\.\d+)?/y) ?? [];
    if (number === undefined) {
      for (const start of ['"-"', '"0"', '[1-9]']) this.#recordExpected(start);
      return undefined;
    }
    const next = this.#text[this.#position] ?? ')';
    return next === ')' || SPACE.includes(next) ? number : this.#fail('number', 'Invalid number literal');
  }

  #parseString(): string | undefined {
    const start = this.#position;
    const quote = ['"', '`'].find((candidate) => this.#acceptLiteral(candidate));
    if (quote === undefined) return undefined;
    const end = this.#text.indexOf(quote, this.#position);
    this.#position = end < 0 ? this.#text.length : end + 1;
    if (end < 0) this.#fail('string', 'Unterminated string literal');
    const value = unquoteString(utf8ToByteString(this.#text.slice(start, this.#position)));
    if (value !== undefined) return byteStringToUtf8(value);
    this.#position = start;
    return this.#fail('string', 'invalid syntax');
  }

  #skipWhitespace(): boolean {
    const found = this.#match(/[ \t\r\n]+/y) !== undefined;
    this.#recordExpected('[ \\t\\r\\n]');
    return found;
  }

  #acceptLiteral(word: string): boolean {
    const found = this.#text.startsWith(word, this.#position);
    if (found) this.#position += word.length;
    else this.#recordExpected(JSON.stringify(word));
    return found;
  }

  #match(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.#position;
    const found = pattern.exec(this.#text) ?? undefined;
    this.#position += found?.[0].length ?? 0;
    return found;
  }

  /** Records a token that was expected at the current position. */
  #recordExpected(expected: string): void {
    if (this.#position < this.#furthestPosition) return;
    if (this.#position > this.#furthestPosition) this.#expectedTokens.clear();
    this.#furthestPosition = this.#position;
    this.#expectedTokens.add(expected);
  }

  #fail(rule: string, message: string): never {
    throw new FilterError(`${this.#formatPosition(this.#position)}: rule "${rule}": ${message}`);
  }

  /** Formats a position as its 1-based line and column, followed by its byte offset. */
  #formatPosition(at: number): string {
    const before = this.#text.slice(0, at);
    const lines = before.split('\n');
    return `${lines.length}:${[...lines.at(-1)!].length + 1} (${Buffer.byteLength(before)})`;
  }
}
