/**
 * Parses a Go template and validates its function and variable names. Throws {@link GoTemplateError} with the line and
 * column of the first error.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { computePosition, excerpt, GoTemplateError } from './errors.ts';
import { type Delimiters, type LexerToken, lex, type TokenKind } from './lexer.ts';
import { parseCharacter, parseNumber, unquoteString } from './literals.ts';
import type { CommandNode, Operand, Pipeline, Statement } from './nodes.ts';

/** Maximum nesting depth of parentheses and blocks. */
export const NESTING_MAX = 500;

/** The main template and all `define` and `block` templates, by name. */
export type ParsedTemplates = ReadonlyMap<ByteString, readonly Statement[]>;

export interface ParserOptions {
  /** The filename to use in error messages. */
  readonly file: string;
  /** The name by which `{{template}}` can invoke the file itself. */
  readonly name: ByteString;
  readonly delimiters?: Delimiters | undefined;
  /** Returns undefined if the function exists. Otherwise returns a suffix for the error message, which may be empty. */
  describeMissingFunction(name: string): string | undefined;
}

const OPERAND_KINDS: ReadonlySet<TokenKind> = new Set([
  'bool',
  'character',
  'dot',
  'field',
  'identifier',
  'left paren',
  'nil',
  'number',
  'string',
  'variable',
]);
/** Operands that cannot receive the result of the previous command. */
const CONSTANT_KINDS = new Set(['bool', 'dot', 'nil', 'number', 'string']);

interface Body {
  statements: Statement[];
  /** The keyword that terminated the body. */
  ended: 'end' | 'else';
}

class Parser {
  readonly #source: ByteString;
  readonly #options: ParserOptions;
  readonly #tokens: readonly LexerToken[];
  readonly #templates = new Map<ByteString, readonly Statement[]>();
  #nextIndex = 0;
  /** Index of the furthest token read so far. Go reports errors at this position. */
  #furthestIndex = 0;
  #variables: ByteString[] = ['$'];
  #rangeDepth = 0;
  #depth = 0;

  constructor(source: ByteString, options: ParserOptions) {
    this.#source = source;
    this.#options = options;
    this.#tokens = lex(source, options.delimiters);
  }

  parse(): ParsedTemplates {
    try {
      const main: Statement[] = [];
      for (let token = this.#peek(); token.kind !== 'end of file'; token = this.#peek()) {
        if (token.kind === 'open' && this.#parseDefine()) continue;
        const item = this.#parseStatement();
        if (typeof item === 'string')
          this.#fail(`{{${item}}} without an {{if}}, {{range}}, {{with}}, {{define}} or {{block}}`);
        main.push(item);
      }
      this.#addTemplate(this.#options.name, main);
      return this.#templates;
    } catch (error) {
      if (error instanceof RangeError) this.#fail('nested too deeply');
      throw error;
    }
  }

  #fail(message: string, at = this.#tokens[this.#furthestIndex]!.at): never {
    const { line, column } = computePosition(this.#source, at);
    throw new GoTemplateError(`${this.#options.file}:${line}:${column}: ${message}`);
  }

  #peek(): LexerToken {
    this.#furthestIndex = Math.max(this.#furthestIndex, this.#nextIndex);
    return this.#tokens[this.#nextIndex]!;
  }

  #nextToken(): LexerToken {
    const token = this.#peek();
    if (token.kind === 'error') this.#fail(token.text);
    if (token.kind !== 'end of file') this.#nextIndex++;
    return token;
  }

  #skipSpace(): LexerToken {
    while (this.#peek().kind === 'space') this.#nextIndex++;
    return this.#peek();
  }

  #failUnexpected(token: LexerToken, context: string): never {
    if (token.kind === 'error') this.#fail(token.text);
    const description = token.kind === 'end of file' ? 'the end of the file' : JSON.stringify(excerpt(token.text));
    this.#fail(`unexpected ${description} in ${context}`);
  }

  #expect(kind: TokenKind, context: string): LexerToken {
    const token = this.#skipSpace();
    if (token.kind !== kind) this.#failUnexpected(token, context);
    return this.#nextToken();
  }

  #addTemplate(name: ByteString, statements: readonly Statement[]): void {
    const isBlank = (list: readonly Statement[]) =>
      list.every((item) => item.kind === 'text' && !/[^ \t\r\n\v\f]/.test(item.text));
    const existing = this.#templates.get(name);
    if (existing !== undefined && !isBlank(existing)) {
      if (!isBlank(statements)) this.#fail(`template ${JSON.stringify(excerpt(name))} is defined twice`);
      return;
    }
    this.#templates.set(name, statements);
  }

  /** Parses a top-level `{{define "name"}}...{{end}}`. Returns false if the next action is not a definition. */
  #parseDefine(): boolean {
    const start = this.#nextIndex;
    this.#nextToken();
    const word = this.#skipSpace();
    if (word.kind !== 'keyword' || word.text !== 'define') {
      this.#nextIndex = start;
      return false;
    }
    this.#nextToken();
    const name = this.#parseTemplateName('{{define}}');
    this.#expect('close', '{{define}}');
    this.#addTemplate(name, this.#parseDefinitionBody('{{define}}'));
    return true;
  }

  /**
   * Parses the body of a nested template definition, which cannot access outer variables or break out of an outer loop.
   */
  #parseDefinitionBody(context: string): Statement[] {
    const [variables, ranges] = [this.#variables, this.#rangeDepth];
    this.#variables = ['$'];
    this.#rangeDepth = 0;
    const { statements, ended } = this.#parseBody();
    if (ended !== 'end') this.#fail(`unexpected {{else}} in ${context}`);
    this.#variables = variables;
    this.#rangeDepth = ranges;
    return statements;
  }

  #parseTemplateName(context: string): ByteString {
    const token = this.#expect('string', context);
    return unquoteString(token.text) ?? this.#fail('invalid escape in a string', token.at);
  }

  #parseBody(): Body {
    this.#enterNesting();
    const statements: Statement[] = [];
    while (this.#skipSpace().kind !== 'end of file') {
      const item = this.#parseStatement();
      if (typeof item === 'string') {
        this.#depth--;
        return { statements, ended: item };
      }
      statements.push(item);
    }
    return this.#fail('unexpected end of file: missing {{end}}');
  }

  #enterNesting(): void {
    if (++this.#depth > NESTING_MAX) this.#fail(`more than ${NESTING_MAX} nested blocks or parentheses`);
  }

  #parseStatement(): Statement | 'end' | 'else' {
    const token = this.#skipSpace();
    if (token.kind === 'text') {
      this.#nextToken();
      return { kind: 'text', at: token.at, text: token.text };
    }
    if (token.kind !== 'open') this.#failUnexpected(token, 'the template');
    this.#nextToken();
    const word = this.#skipSpace();
    if (word.kind === 'keyword') return this.#parseKeyword(this.#nextToken());
    return { kind: 'action', at: word.at, pipeline: this.#parsePipeline('an action', 'close') };
  }

  #parseKeyword(word: LexerToken): Statement | 'end' | 'else' {
    switch (word.text) {
      case 'end':
        this.#expect('close', '{{end}}');
        return 'end';
      case 'else': {
        const next = this.#skipSpace();
        if (next.kind !== 'keyword' || (next.text !== 'if' && next.text !== 'with')) this.#expect('close', '{{else}}');
        return 'else';
      }
      case 'break':
      case 'continue':
        this.#expect('close', `{{${word.text}}}`);
        if (this.#rangeDepth === 0) this.#fail(`{{${word.text}}} outside {{range}}`);
        return { kind: word.text, at: word.at };
      case 'if':
      case 'with':
      case 'range':
        return this.#parseControl(word.text);
      case 'template':
        return this.#parseTemplateCall();
      case 'block':
        return this.#parseBlock();
      default:
        return this.#failUnexpected(word, 'an action');
    }
  }

  #parseControl(kind: 'if' | 'with' | 'range'): Statement {
    const outer = this.#variables.length;
    const pipeline = this.#parsePipeline(`{{${kind}}}`, 'close');
    if (kind === 'range') this.#rangeDepth++;
    const { statements: body, ended } = this.#parseBody();
    if (kind === 'range') this.#rangeDepth--;
    let otherwise: Statement[] = [];
    if (ended === 'else') {
      const next = this.#skipSpace();
      if (next.kind === 'keyword' && next.text === kind && kind !== 'range') {
        // For `{{else if}}`, a single {{end}} closes the whole chain.
        this.#nextToken();
        this.#enterNesting();
        otherwise = [this.#parseControl(kind)];
        this.#depth--;
      } else {
        const last = this.#parseBody();
        if (last.ended !== 'end') this.#fail('unexpected second {{else}}');
        otherwise = last.statements;
      }
    }
    this.#variables.length = outer;
    return { kind, at: pipeline.at, pipeline, body, otherwise };
  }

  #parseTemplateCall(): Statement {
    const { at } = this.#skipSpace();
    const name = this.#parseTemplateName('{{template}}');
    const closed = this.#skipSpace().kind === 'close';
    if (closed) this.#nextToken();
    return { kind: 'template', at, name, pipeline: closed ? undefined : this.#parsePipeline('{{template}}', 'close') };
  }

  #parseBlock(): Statement {
    const { at } = this.#skipSpace();
    const name = this.#parseTemplateName('{{block}}');
    const pipeline = this.#parsePipeline('{{block}}', 'close');
    this.#addTemplate(name, this.#parseDefinitionBody('{{block}}'));
    return { kind: 'template', at, name, pipeline };
  }

  #parsePipeline(context: string, end: 'close' | 'right paren'): Pipeline {
    const { at } = this.#skipSpace();
    const { variables, isAssignment } = this.#parseDeclarations(context);
    const commands: CommandNode[] = [];
    for (;;) {
      const token = this.#skipSpace();
      if (token.kind === end) {
        this.#nextToken();
        break;
      }
      if (!OPERAND_KINDS.has(token.kind)) this.#failUnexpected(token, context);
      commands.push(this.#parseCommand());
    }
    if (commands.length === 0) this.#fail(`missing value for ${context}`);
    const constant = commands.findIndex((command, index) => index > 0 && CONSTANT_KINDS.has(command.operands[0].kind));
    if (constant > 0)
      this.#fail(`part ${constant + 1} of the pipeline is not a function, so it cannot accept piped input`);
    return { kind: 'pipeline', at, variables, assigns: isAssignment, commands };
  }

  /** Parses `$x :=`, `$x =` or, in a range, `$i, $x :=`. */
  #parseDeclarations(context: string): { variables: ByteString[]; isAssignment: boolean } {
    const variables: ByteString[] = [];
    for (;;) {
      const start = this.#nextIndex;
      const variable = this.#skipSpace();
      if (variable.kind !== 'variable') {
        if (variables.length > 0 && variable.kind !== 'close' && variable.kind !== 'right paren')
          this.#fail(`expected a variable after the comma in ${context}`);
        return { variables, isAssignment: false };
      }
      this.#nextToken();
      const operator = this.#skipSpace();
      const comma = operator.kind === 'sign' && operator.text === ',';
      if (!comma && operator.kind !== 'declare' && operator.kind !== 'assign') {
        this.#nextIndex = start;
        return { variables, isAssignment: false };
      }
      this.#nextToken();
      variables.push(variable.text);
      this.#variables.push(variable.text);
      if (!comma) return { variables, isAssignment: operator.kind === 'assign' };
      if (context !== '{{range}}' || variables.length > 1) this.#fail(`too many variables in ${context}`);
    }
  }

  #parseCommand(): CommandNode {
    const { at } = this.#skipSpace();
    const operands: Operand[] = [];
    for (;;) {
      this.#skipSpace();
      const operand = this.#parseOperand();
      if (operand !== undefined) operands.push(operand);
      const token = this.#peek();
      if (token.kind === 'space') {
        this.#nextToken();
        continue;
      }
      if (token.kind === 'pipe') this.#nextToken();
      else if (token.kind !== 'close' && token.kind !== 'right paren') this.#failUnexpected(token, 'an operand');
      break;
    }
    const [first, ...others] = operands;
    if (first === undefined) this.#fail('empty command in pipeline');
    return { kind: 'command', at, operands: [first, ...others] };
  }

  /** Parses a term and any field accesses that follow it. */
  #parseOperand(): Operand | undefined {
    const term = this.#parseTerm();
    const { kind, at } = this.#peek();
    if (term === undefined || kind !== 'field') return term;
    const names: ByteString[] = [];
    while (this.#peek().kind === 'field') names.push(this.#nextToken().text.slice(1));
    if (term.kind === 'field') return { ...term, at, names: [...term.names, ...names] };
    if (term.kind === 'variable') return { ...term, at, names };
    if (CONSTANT_KINDS.has(term.kind)) this.#fail('cannot access a field of a constant');
    return { kind: 'chain', at, of: term, names };
  }

  #parseTerm(): Operand | undefined {
    const token = this.#peek();
    if (!OPERAND_KINDS.has(token.kind)) return undefined;
    const { kind, text, at } = this.#nextToken();
    switch (kind) {
      case 'identifier': {
        const missing = this.#options.describeMissingFunction(text);
        if (missing !== undefined) this.#fail(`function "${excerpt(text)}" not defined${missing}`, at);
        return { kind: 'function', at, name: text };
      }
      case 'dot':
      case 'nil':
        return { kind, at };
      case 'variable':
        if (!this.#variables.includes(text)) this.#fail(`variable ${excerpt(text)} is not defined here`, at);
        return { kind: 'variable', at, name: text, names: [] };
      case 'field':
        return { kind: 'field', at, names: [text.slice(1)] };
      case 'bool':
        return { kind: 'bool', at, value: text === 'true' };
      case 'string':
        return {
          kind: 'string',
          at,
          written: text,
          value: unquoteString(text) ?? this.#fail('invalid escape in a string'),
        };
      case 'left paren': {
        this.#enterNesting();
        const pipeline = this.#parsePipeline('parentheses', 'right paren');
        this.#depth--;
        return pipeline;
      }
      default: {
        const literal = kind === 'character' ? parseCharacter(text) : parseNumber(text);
        if (literal === 'overflow') this.#fail(`${excerpt(text)} is too large for an integer`);
        return { kind: 'number', at, literal: literal ?? this.#fail(`${excerpt(text)} is not a ${kind}`) };
      }
    }
  }
}

/** Throws {@link GoTemplateError}. */
export function parseTemplates(source: ByteString, options: ParserOptions): ParsedTemplates {
  return new Parser(source, options).parse();
}
