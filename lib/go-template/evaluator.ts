/** Evaluates Go template expressions. Tracks the variables in scope, and the current node for error reporting. */
import type { ByteString } from '../../core/util/bytes.ts';
import { coerceArgument, coerceNil, evaluateNumberLiteral } from './arguments.ts';
import { excerpt, GoCallError, GoRejection } from './errors.ts';
import { findMethod, getField } from './fields.ts';
import type { ExecutionContext, GoFunction, Parameter } from './function.ts';
import { type CommandNode, formatNode, type Operand, type Pipeline, type Statement } from './nodes.ts';
import { type GoValue, isTrue } from './values.ts';

/** Sentinel for a command with no piped input. A piped nil still counts as input. */
const NO_PIPED_INPUT = Symbol('none');

const NO_ARGUMENTS: readonly Operand[] = [];

/** A function or method call and its arguments. */
interface Call {
  readonly name: ByteString;
  /** The node to report if the function fails. */
  readonly node: Operand | CommandNode;
  readonly args: readonly Operand[];
  /** The result of the previous command in the pipeline, which becomes the last argument. */
  readonly piped: GoValue | typeof NO_PIPED_INPUT;
  readonly dot: GoValue;
}

export interface Variable {
  readonly name: ByteString;
  value: GoValue;
}

export class Evaluator<Context extends ExecutionContext> {
  /** Variables in scope, innermost last. */
  variables: Variable[] = [];
  node: Operand | CommandNode | Statement | undefined;
  readonly #functions: ReadonlyMap<string, GoFunction<Context>>;
  readonly #context: Context;

  constructor(functions: ReadonlyMap<string, GoFunction<Context>>, context: Context) {
    this.#functions = functions;
    this.#context = context;
  }

  /** Evaluates a pipeline and sets its variables. */
  evalPipeline(pipeline: Pipeline, dot: GoValue): GoValue {
    this.node = pipeline;
    let result: GoValue | typeof NO_PIPED_INPUT = NO_PIPED_INPUT;
    for (const command of pipeline.commands) {
      const value: GoValue = this.#evalCommand(command, dot, result);
      // A command that returns a nil interface value produces no value.
      result = value === null ? undefined : value;
    }
    const value = result as GoValue;
    for (const name of pipeline.variables) {
      if (pipeline.assigns) this.assign(name, value);
      else this.variables.push({ name, value });
    }
    return value;
  }

  /** Assigns to the innermost variable with the given name. */
  assign(name: ByteString, value: GoValue): void {
    const variable = this.#findVariable(name);
    if (variable === undefined) throw new GoCallError(`variable ${excerpt(name)} is not defined here`);
    variable.value = value;
  }

  #findVariable(name: ByteString): Variable | undefined {
    return this.variables.findLast((variable) => variable.name === name);
  }

  #evalCommand(command: CommandNode, dot: GoValue, piped: GoValue | typeof NO_PIPED_INPUT): GoValue {
    const first = command.operands[0];
    const args = command.operands.length === 1 ? NO_ARGUMENTS : command.operands.slice(1);
    if (first.kind === 'function')
      return this.#evalFunction(first, { name: first.name, node: command, args, piped, dot });
    if (first.kind === 'field' || first.kind === 'variable' || first.kind === 'chain') {
      return this.#evalChain(first, args, piped, dot);
    }
    this.node = first;
    this.#assertNoArguments(first, args, piped);
    if (first.kind === 'nil') throw new GoCallError('nil is not a command');
    return this.#evalOperand(first, dot);
  }

  #assertNoArguments(value: Operand, args: readonly Operand[], piped: GoValue | typeof NO_PIPED_INPUT): void {
    if (args.length === 0 && piped === NO_PIPED_INPUT) return;
    throw new GoCallError(`${excerpt(formatNode(value))} is not a function and takes no arguments`);
  }

  #evalOperand(operand: Operand, dot: GoValue): GoValue {
    this.node = operand;
    this.#context.budget.spend(1);
    switch (operand.kind) {
      case 'dot':
        return dot;
      case 'nil':
        return null;
      case 'bool':
      case 'string':
        return operand.value;
      case 'number':
        return evaluateNumberLiteral(operand.literal);
      case 'function':
        return this.#evalFunction(operand, { name: operand.name, node: operand, args: [], piped: NO_PIPED_INPUT, dot });
      case 'pipeline':
        return this.evalPipeline(operand, dot);
      default:
        return this.#evalChain(operand, [], NO_PIPED_INPUT, dot);
    }
  }

  /** Evaluates a chain of fields. If the last one is a method, it receives the arguments. */
  #evalChain(
    node: Operand & { kind: 'field' | 'variable' | 'chain' },
    args: readonly Operand[],
    piped: GoValue | typeof NO_PIPED_INPUT,
    dot: GoValue,
  ): GoValue {
    this.node = node;
    let value = dot;
    if (node.kind === 'variable') value = this.#findVariable(node.name)?.value;
    if (node.kind === 'chain') value = this.#evalOperand(node.of, dot);
    if (node.names.length === 0) this.#assertNoArguments(node, args, piped);
    const last = node.names.length - 1;
    for (let index = 0; index <= last; index++) {
      this.node = node;
      const name = node.names[index]!;
      const call: Call =
        index < last
          ? { name, node, args: NO_ARGUMENTS, piped: NO_PIPED_INPUT, dot }
          : { name, node, args, piped, dot };
      value = this.#evalField(value, call);
    }
    return value;
  }

  #evalField(value: GoValue, call: Call): GoValue {
    if (value === undefined) return undefined;
    const method = findMethod(value, call.name);
    if (method !== undefined) return method.run(this.#evalArguments(method, call), this.#context);
    const field = getField(value, call.name);
    if (call.args.length > 0 || call.piped !== NO_PIPED_INPUT) {
      throw new GoCallError(`${excerpt(call.name)} is not a method and takes no arguments`);
    }
    return field;
  }

  #evalFunction(node: Operand, call: Call): GoValue {
    this.node = node;
    this.#context.budget.spend(1);
    const definition = this.#functions.get(call.name)!;
    const callee = call.piped === NO_PIPED_INPUT ? definition : (definition.piped ?? definition);
    if (call.name === 'and' || call.name === 'or') return this.#evalLogical(callee, call);
    const args = this.#evalArguments(callee, call);
    for (const value of args) if (typeof value === 'string') this.#context.budget.read(value.length);
    try {
      return callee.run(args, this.#context);
    } catch (error) {
      if (error instanceof GoRejection) throw error;
      throw error instanceof GoCallError ? new GoCallError(`${call.name}: ${error.message}`) : error;
    }
  }

  /**
   * Evaluates `and` and `or` with short-circuiting. Returns the first argument that determines the result, or else the
   * last argument.
   */
  #evalLogical(callee: GoFunction<Context>, call: Call): GoValue {
    this.#checkArgumentCount(callee, call);
    let value: GoValue;
    for (const arg of call.args) {
      value = this.#evalOperand(arg, call.dot);
      if (isTrue(value) === (call.name === 'or')) return value;
    }
    return call.piped === NO_PIPED_INPUT ? value : call.piped;
  }

  #checkArgumentCount({ parameters, variadic }: GoFunction<Context>, { name, args, piped }: Call): void {
    const count = args.length + (piped === NO_PIPED_INPUT ? 0 : 1);
    const required = parameters.length;
    if (variadic === undefined ? count === required : count >= required) return;
    const expected = `${variadic === undefined ? '' : 'at least '}${required}`;
    throw new GoCallError(`wrong number of arguments for ${excerpt(name)}: expected ${expected}, got ${count}`);
  }

  /** Evaluates the arguments and checks them against the parameter types. */
  #evalArguments(callee: GoFunction<Context>, call: Call): GoValue[] {
    this.#checkArgumentCount(callee, call);
    const typeAt = (index: number): Parameter => callee.parameters[index] ?? callee.variadic!;
    const values = call.args.map((arg, index) => this.#evalArgument(arg, typeAt(index), call.dot));
    this.node = call.node;
    if (call.piped !== NO_PIPED_INPUT) values.push(coerceArgument(call.piped, typeAt(call.args.length)));
    return values;
  }

  #evalArgument(arg: Operand, parameter: Parameter, dot: GoValue): GoValue {
    this.node = arg;
    if (arg.kind === 'nil') return coerceNil(parameter);
    if (arg.kind === 'number' && (parameter === 'int' || parameter === 'time.Duration')) {
      const { int, text } = arg.literal;
      if (int === undefined) throw new GoCallError(`expected an integer, not ${text}`);
      return evaluateNumberLiteral({ text: String(int), int, float: undefined, complex: undefined });
    }
    const value = this.#evalOperand(arg, dot);
    this.node = arg;
    return coerceArgument(value, parameter);
  }
}
