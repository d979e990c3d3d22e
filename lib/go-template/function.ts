/** Types for template functions and the context they run in. */

import type { ByteString } from '../../core/util/bytes.ts';
import type { Budget } from './budget.ts';
import type { GoValue } from './values.ts';

/** Go parameter types. A missing value becomes nil for `any` and stays missing for `value`. */
export type Parameter = 'string' | 'int' | 'time.Duration' | 'any' | 'value' | '[]string' | '[]memkv.KVPair';

/** What every function can use. An application extends it with the data that its own functions read. */
export interface ExecutionContext {
  readonly budget: Budget;
  /** Returns the output of a template that the current file defines. Set by the executor. */
  readonly executeTemplate?: (name: ByteString, dot: GoValue) => ByteString;
}

export interface GoFunction<Context extends ExecutionContext = ExecutionContext> {
  readonly parameters: readonly Parameter[];
  /** The type of any additional arguments. If omitted, the function is not variadic. */
  readonly variadic?: Parameter;
  /** The variant to call instead when the last argument is piped. */
  readonly piped?: GoFunction<Context>;
  /** Called with arguments of the declared types. Throws GoCallError. */
  readonly run: (args: readonly GoValue[], context: Context) => GoValue;
}

export interface GoMethod<Receiver> {
  readonly parameters: readonly Parameter[];
  run(receiver: Receiver, args: readonly GoValue[]): GoValue;
}

/** Creates a function with `count` string parameters. */
export function defineStringFunction(count: number, run: (...texts: ByteString[]) => GoValue): GoFunction {
  return {
    parameters: Array.from({ length: count }, () => 'string' as const),
    run: (args) => run(...(args as ByteString[])),
  };
}
