/**
 * Executes a parsed Go template, collecting its output and adding positions to errors. Each render needs a new
 * executor.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { excerpt, GoCallError, GoTemplateError, positionAt } from './errors.ts';
import { Evaluator } from './evaluator.ts';
import type { GoFunction, RenderContext } from './function.ts';
import { nodeText, type Statement } from './nodes.ts';
import type { ParsedTemplates } from './parser.ts';
import { print } from './printf.ts';
import { GoInteger, GoList, GoMap, type GoValue, isTrue, typeName } from './values.ts';

/** Maximum depth of nested template calls. */
export const TEMPLATE_DEPTH_MAX = 500;

/** Control flow after a statement: proceed to the next statement, exit the loop, or skip to the next iteration. */
type Flow = 'next' | 'break' | 'continue';
type Block = Statement & { kind: 'if' | 'with' | 'range' };

export interface ExecutableTemplate {
  /** The filename to use in error messages. */
  readonly file: string;
  readonly name: ByteString;
  readonly source: ByteString;
  readonly templates: ParsedTemplates;
  readonly functions: ReadonlyMap<string, GoFunction>;
}

/** Yields the index and item for each iteration of `range`. */
function* itemsOf(value: GoValue, variables: number): Generator<[GoValue, GoValue]> {
  if (value === undefined || value === null) return;
  if (value instanceof GoList) {
    for (let i = 0; i < value.length; i++) yield [BigInt(i), value.at(i)];
  } else if (value instanceof GoMap) {
    for (const key of value.sortedKeys()) yield [key, value.entries.get(key)];
  } else if (typeof value === 'bigint' || value instanceof GoInteger) {
    if (variables > 1) throw new GoCallError('cannot use two variables to range over a number');
    const end = value instanceof GoInteger ? value.value : value;
    for (let i = 0n; i < end; i++) yield [undefined, value instanceof GoInteger ? new GoInteger(value.type, i) : i];
  } else throw new GoCallError(`cannot range over a value of type ${typeName(value)}`);
}

export class Executor {
  readonly #template: ExecutableTemplate;
  readonly #context: RenderContext;
  readonly #evaluator: Evaluator;
  #output: ByteString = '';
  #depth = 0;
  /** Name of the currently executing template. */
  #name: ByteString;

  constructor(template: ExecutableTemplate, context: RenderContext) {
    this.#template = template;
    this.#context = context;
    this.#evaluator = new Evaluator(template.functions, context);
    this.#name = template.name;
  }

  /** Executes the template with `data` as the initial dot and returns the output. Throws {@link GoTemplateError}. */
  run(data?: GoValue): ByteString {
    try {
      this.#call(this.#template.name, data);
      return this.#output;
    } catch (error) {
      if (error instanceof GoCallError) throw this.#located(error.message);
      // V8 throws a RangeError for a stack overflow and for a string that is too long.
      if (error instanceof RangeError)
        throw this.#located('the template is nested too deeply or creates a string that is too long');
      throw error;
    }
  }

  #located(message: string): GoTemplateError {
    const { file, source } = this.#template;
    const { node } = this.#evaluator;
    if (node === undefined) return new GoTemplateError(message, file);
    const { line, column } = positionAt(source, node.at);
    const place = `${file}:${line}:${column}: executing "${excerpt(this.#name)}" at <${excerpt(nodeText(node))}>`;
    return new GoTemplateError(message, place);
  }

  #write(text: ByteString): void {
    this.#context.budget.make(this.#output.length + text.length, text.length);
    this.#output += text;
  }

  #call(name: ByteString, dot: GoValue): void {
    const body = this.#template.templates.get(name);
    if (body === undefined) throw new GoCallError(`template "${excerpt(name)}" is not defined`);
    if (this.#depth === TEMPLATE_DEPTH_MAX) {
      throw new GoCallError(`more than ${TEMPLATE_DEPTH_MAX} nested template calls`);
    }
    const outer = { variables: this.#evaluator.variables, name: this.#name };
    this.#evaluator.variables = [{ name: '$', value: dot }];
    this.#name = name;
    this.#depth++;
    this.#list(body, dot);
    this.#depth--;
    this.#evaluator.variables = outer.variables;
    this.#name = outer.name;
  }

  #list(statements: readonly Statement[], dot: GoValue): Flow {
    for (const statement of statements) {
      const flow = this.#statement(statement, dot);
      if (flow !== 'next') return flow;
    }
    return 'next';
  }

  #statement(statement: Statement, dot: GoValue): Flow {
    const evaluator = this.#evaluator;
    evaluator.node = statement;
    this.#context.budget.spend(1);
    switch (statement.kind) {
      case 'text':
        this.#write(statement.text);
        return 'next';
      case 'action': {
        const value = evaluator.pipeline(statement.pipeline, dot);
        evaluator.node = statement;
        if (statement.pipeline.variables.length === 0) this.#print(value);
        return 'next';
      }
      case 'if':
      case 'with':
        return this.#choice(statement, dot);
      case 'range':
        return this.#range(statement, dot);
      case 'template': {
        const value = statement.pipeline === undefined ? undefined : evaluator.pipeline(statement.pipeline, dot);
        evaluator.node = statement;
        this.#call(statement.name, value);
        return 'next';
      }
      default:
        return statement.kind;
    }
  }

  #print(value: GoValue): void {
    if (typeof value === 'string') this.#write(value);
    else this.#write(value === undefined ? '<no value>' : print([value], this.#context.budget));
  }

  #choice({ kind, pipeline, body, otherwise }: Block, dot: GoValue): Flow {
    const { variables } = this.#evaluator;
    const outer = variables.length;
    const value = this.#evaluator.pipeline(pipeline, dot);
    const flow = isTrue(value) ? this.#list(body, kind === 'with' ? value : dot) : this.#list(otherwise, dot);
    variables.length = outer;
    return flow;
  }

  #range(statement: Block, dot: GoValue): Flow {
    const evaluator = this.#evaluator;
    const { variables } = evaluator;
    const outer = variables.length;
    const value = evaluator.pipeline(statement.pipeline, dot);
    evaluator.node = statement;
    const { variables: names, assigns } = statement.pipeline;
    const inner = variables.length;
    let empty = true;
    for (const [index, item] of itemsOf(value, names.length)) {
      empty = false;
      const values = names.length === 2 ? [index, item] : [item];
      names.forEach((name, i) => {
        if (assigns) evaluator.assign(name, values[i]);
        else variables[inner - names.length + i]!.value = values[i];
      });
      const flow = this.#list(statement.body, item);
      variables.length = inner;
      evaluator.node = statement;
      this.#context.budget.spend(1);
      if (flow === 'break') break;
    }
    const flow = empty ? this.#list(statement.otherwise, dot) : 'next';
    variables.length = outer;
    return flow;
  }
}
