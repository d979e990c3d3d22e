/** The visitors that rewrite a parsed Handlebars template for the environment and list its helper calls. */
import Handlebars from 'handlebars';
import type { TemplateCall } from '../../lib/go-template/outline.ts';
import {
  arity,
  BEGIN_HELPER,
  knownHelpers,
  listHelperNames,
  PRINT_HELPER,
  RENAMED_HELPERS,
} from './handlebars-environment.ts';

type Call = hbs.AST.MustacheStatement | hbs.AST.BlockStatement | hbs.AST.SubExpression;

function createPath(name: string, loc: hbs.AST.SourceLocation): hbs.AST.PathExpression {
  return { type: 'PathExpression', data: false, depth: 0, parts: [name], original: name, loc };
}

type Path = hbs.AST.PathExpression;

/** Returns a statement that prints the result of a helper with one argument. */
function createHelperStatement(
  name: string,
  value: hbs.AST.Expression,
  strip: hbs.AST.StripFlags,
): hbs.AST.MustacheStatement {
  const { loc } = value;
  const statement = {
    type: 'MustacheStatement',
    path: createPath(name, loc),
    params: [value],
    escaped: false,
    strip,
    loc,
  };
  return statement as unknown as hbs.AST.MustacheStatement;
}

/**
 * Rewrites the AST so that every program and printed value is charged to the budget, and renames helpers to their
 * internal names.
 */
export class Rewriter extends Handlebars.Visitor {
  /** Block parameter names currently in scope. */
  readonly #blockParams: string[] = [];

  override Program(program: hbs.AST.Program): void {
    const { body, loc } = program;
    const { blockParams = [] } = program as Partial<hbs.AST.Program>;
    this.#blockParams.push(...blockParams);
    super.Program(program);
    this.#blockParams.length -= blockParams.length;
    const texts = body.filter(({ type }) => type === 'ContentStatement') as hbs.AST.ContentStatement[];
    const length = texts.reduce((sum, { value }) => sum + value.length, 0);
    const size = { type: 'NumberLiteral', value: length, original: length, loc } as hbs.AST.NumberLiteral;
    // Its empty string also stops Handlebars, which joins output with `+`, from adding two numbers.
    body.unshift(createHelperStatement(BEGIN_HELPER, size, { open: false, close: false }));
  }
  override MustacheStatement(statement: hbs.AST.MustacheStatement): void {
    super.MustacheStatement(statement);
    this.#rename(statement);
    const { path, params, hash, loc } = statement;
    if (path.type !== 'PathExpression') return;
    const isCall = params.length > 0 || hash !== undefined || this.#isHelper(path as Path);
    const call = { type: 'SubExpression', path, params, hash, loc } as hbs.AST.SubExpression;
    // A missing name is an error, as it is in a standalone statement.
    const value = isCall ? call : Object.assign(path, { strict: true });
    Object.assign(statement, createHelperStatement(PRINT_HELPER, value, statement.strip), { hash: undefined });
  }
  override BlockStatement(statement: hbs.AST.BlockStatement): void {
    super.BlockStatement(statement);
    this.#rename(statement);
  }
  override SubExpression(expression: hbs.AST.SubExpression): void {
    super.SubExpression(expression);
    this.#rename(expression);
  }
  /** Handlebars treats a single-segment path as a helper call if the name is a known helper. */
  #isHelper({ original, parts, data, depth }: Path): boolean {
    const isSimple = parts.length === 1 && !data && depth === 0 && !/^\.|this\b/.test(original);
    return (
      isSimple && !this.#blockParams.includes(original) && (knownHelpers as Record<string, boolean>)[original] === true
    );
  }
  #rename(call: Call): void {
    const { original } = call.path as hbs.AST.PathExpression;
    if (!Object.hasOwn(RENAMED_HELPERS, original) || (original !== 'index' && this.#blockParams.includes(original)))
      return;
    const isCall = call.params.length > 0 || (arity[original]?.[1] === 0 && call.type !== 'MustacheStatement');
    if (isCall) call.path = createPath(RENAMED_HELPERS[original]!, call.loc);
  }
}

/** Maps the helper names in a rewritten AST to the names that templates use. */
const PUBLIC_NAMES = new Map(listHelperNames().map((name) => [RENAMED_HELPERS[name] ?? name, name]));

/** Reads the rewritten AST, in which calls are already distinct from fields of the same name. */
export class CallCollector extends Handlebars.Visitor {
  readonly calls: TemplateCall[] = [];

  override MustacheStatement(statement: hbs.AST.MustacheStatement): void {
    this.#record(statement);
    super.MustacheStatement(statement);
  }
  override BlockStatement(statement: hbs.AST.BlockStatement): void {
    this.#record(statement);
    super.BlockStatement(statement);
  }
  override SubExpression(expression: hbs.AST.SubExpression): void {
    this.#record(expression);
    super.SubExpression(expression);
  }
  #record({ path, params }: Call): void {
    const name = PUBLIC_NAMES.get((path as Path).original);
    const args = params.map((arg) => (arg.type === 'StringLiteral' ? (arg as hbs.AST.StringLiteral).value : undefined));
    if (name !== undefined) this.calls.push({ name, args });
  }
}
