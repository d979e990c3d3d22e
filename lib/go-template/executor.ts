/**
 * Executes a parsed Go template, collecting its output and adding positions to errors. Each render needs a new
 * executor.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { computePosition, excerpt, GoCallError, GoRejectedError, GoRejection, GoTemplateError } from './errors.ts';
import { Evaluator } from './evaluator.ts';
import type { ExecutionContext, GoFunction } from './function.ts';
import { formatNode, type Statement } from './nodes.ts';
import type { ParsedTemplates } from './parser.ts';
import { print } from './printf.ts';
import { TextCollector } from './text-collector.ts';
import { GoInteger, GoList, GoMap, GoStruct, type GoValue, getTypeName, isTrue } from './values.ts';

/** Maximum depth of nested template calls. */
export const TEMPLATE_DEPTH_MAX = 500;

/** Control flow after a statement: proceed to the next statement, exit the loop, or skip to the next iteration. */
type ControlFlow = 'next' | 'break' | 'continue';
type Block = Statement & { kind: 'if' | 'with' | 'range' };

export interface ExecutableTemplate<Context extends ExecutionContext> {
  /** The filename to use in error messages. */
  readonly file: string;
  readonly name: ByteString;
  readonly source: ByteString;
  readonly templates: ParsedTemplates;
  readonly functions: ReadonlyMap<string, GoFunction<Context>>;
}

/** The iterations of a `range`. Indexes are created on demand, because few loops use them. */
interface Iterations {
  readonly count: number;
  indexAt(position: number): GoValue;
  itemAt(position: number): GoValue;
}

function planRange(value: GoValue, variableCount: number): Iterations {
  if (value === undefined || value === null) return { count: 0, indexAt: BigInt, itemAt: BigInt };
  if (value instanceof GoList) return { count: value.length, indexAt: BigInt, itemAt: (at) => value.at(at) };
  if (value instanceof GoMap) {
    const keys = value.sortedKeys();
    return { count: keys.length, indexAt: (at) => keys[at], itemAt: (at) => value.entries.get(keys[at]!) };
  }
  if (typeof value !== 'bigint' && !(value instanceof GoInteger))
    throw new GoCallError(`cannot range over a value of type ${getTypeName(value)}`);
  if (variableCount > 1) throw new GoCallError('cannot use two variables to range over a number');
  if (typeof value === 'bigint') return { count: Number(value), indexAt: BigInt, itemAt: BigInt };
  return { count: Number(value.value), indexAt: BigInt, itemAt: (at) => new GoInteger(value.type, BigInt(at)) };
}

/** Unlike `print`, an action prints the struct that a pointer refers to, without the `&`. */
function dereference(value: GoValue): GoValue {
  if (!(value instanceof GoStruct && value.type.startsWith('*'))) return value;
  return new GoStruct(value.type.slice(1), value.fields, value.text);
}

export class Executor<Context extends ExecutionContext> {
  readonly #template: ExecutableTemplate<Context>;
  readonly #context: Context;
  readonly #evaluator: Evaluator<Context>;
  #output = new TextCollector();
  #depth = 0;
  /** Name of the currently executing template. */
  #name: ByteString;

  constructor(template: ExecutableTemplate<Context>, context: Context) {
    this.#template = template;
    this.#context = context;
    const executeTemplate = (name: ByteString, dot: GoValue): ByteString => this.#capture(name, dot);
    this.#evaluator = new Evaluator<Context>(template.functions, { ...context, executeTemplate });
    this.#name = template.name;
  }

  /** Executes the template with `data` as the initial dot and returns the output. Throws {@link GoTemplateError}. */
  run(data?: GoValue): ByteString {
    return this.#capture(this.#template.name, data);
  }

  /** Returns a template's output without adding it to that of the calling template. */
  #capture(name: ByteString, dot: GoValue): ByteString {
    const outer = { output: this.#output, node: this.#evaluator.node };
    this.#output = new TextCollector();
    try {
      this.#call(name, dot);
      const output = this.#output.read();
      this.#output = outer.output;
      this.#evaluator.node = outer.node;
      return output;
    } catch (error) {
      if (error instanceof GoRejection) throw this.#createRejection(error);
      if (error instanceof GoCallError) throw this.#createError(error.message);
      // V8 throws a RangeError for a stack overflow and for a string that is too long.
      if (error instanceof RangeError)
        throw this.#createError('the template is nested too deeply or creates a string that is too long');
      throw error;
    }
  }

  #createRejection({ message, reason }: GoRejection): GoRejectedError {
    const literals = [`"${reason.replace(/["\\]/g, '\\$&')}"`, `\`${reason}\``];
    const isLiteral = literals.some((literal) => this.#template.source.includes(literal));
    return new GoRejectedError(message, this.#createError(message).place, isLiteral);
  }

  #createError(message: string): GoTemplateError {
    const { file, source } = this.#template;
    const { node } = this.#evaluator;
    if (node === undefined) return new GoTemplateError(message, file);
    const { line, column } = computePosition(source, node.at);
    const location = `${file}:${line}:${column}: executing "${excerpt(this.#name)}" at <${excerpt(formatNode(node))}>`;
    return new GoTemplateError(message, location);
  }

  #write(text: ByteString): void {
    this.#context.budget.chargeString(this.#output.length + text.length, text.length);
    this.#output.write(text);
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
    this.#executeList(body, dot);
    this.#depth--;
    this.#evaluator.variables = outer.variables;
    this.#name = outer.name;
  }

  #executeList(statements: readonly Statement[], dot: GoValue): ControlFlow {
    for (const statement of statements) {
      const flow = this.#executeStatement(statement, dot);
      if (flow !== 'next') return flow;
    }
    return 'next';
  }

  #executeStatement(statement: Statement, dot: GoValue): ControlFlow {
    const evaluator = this.#evaluator;
    evaluator.node = statement;
    this.#context.budget.spend(1);
    switch (statement.kind) {
      case 'text':
        this.#write(statement.text);
        return 'next';
      case 'action': {
        const value = evaluator.evalPipeline(statement.pipeline, dot);
        evaluator.node = statement;
        if (statement.pipeline.variables.length === 0) this.#print(value);
        return 'next';
      }
      case 'if':
      case 'with':
        return this.#executeConditional(statement, dot);
      case 'range':
        return this.#executeRange(statement, dot);
      case 'template': {
        const value = statement.pipeline === undefined ? undefined : evaluator.evalPipeline(statement.pipeline, dot);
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
    else this.#write(value === undefined ? '<no value>' : print([dereference(value)], this.#context.budget));
  }

  #executeConditional({ kind, pipeline, body, otherwise }: Block, dot: GoValue): ControlFlow {
    const { variables } = this.#evaluator;
    const outer = variables.length;
    const value = this.#evaluator.evalPipeline(pipeline, dot);
    const flow = isTrue(value)
      ? this.#executeList(body, kind === 'with' ? value : dot)
      : this.#executeList(otherwise, dot);
    variables.length = outer;
    return flow;
  }

  #executeRange(statement: Block, dot: GoValue): ControlFlow {
    const evaluator = this.#evaluator;
    const { variables } = evaluator;
    const outer = variables.length;
    const value = evaluator.evalPipeline(statement.pipeline, dot);
    evaluator.node = statement;
    const { variables: names, assigns } = statement.pipeline;
    const inner = variables.length;
    const { count, indexAt, itemAt } = planRange(value, names.length);
    for (let position = 0; position < count; position++) {
      const item = itemAt(position);
      for (let i = 0; i < names.length; i++) {
        const assigned = i === names.length - 1 ? item : indexAt(position);
        if (assigns) evaluator.assign(names[i]!, assigned);
        else variables[inner - names.length + i]!.value = assigned;
      }
      const flow = this.#executeList(statement.body, item);
      if (variables.length > inner) variables.length = inner;
      evaluator.node = statement;
      this.#context.budget.spend(1);
      if (flow === 'break') break;
    }
    const flow = count <= 0 ? this.#executeList(statement.otherwise, dot) : 'next';
    variables.length = outer;
    return flow;
  }
}
