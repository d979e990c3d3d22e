/** Types of the functions that templates can call, and of the context that they run in. */
import type { ByteString } from '../../core/util/bytes.ts';
import type { Budget } from './budget.ts';
import type { ServiceSource } from './services.ts';
import type { GoValue } from './values.ts';

/** Go's types of parameters. A missing value becomes nil for `any`, and stays missing for `value`. */
export type Parameter = 'string' | 'int' | 'time.Duration' | 'any' | 'value' | '[]string' | '[]memkv.KVPair';

/** The keys that a render can read. Text is encoded by byte-text.ts. */
export interface KeySource {
  /** Number of keys and folders visited so far, which measures the cost of the calls. */
  readonly visited: number;
  value(key: string): string | undefined;
  glob(pattern: string): readonly { key: string; value: string }[];
  /** Returns the names below a path. With `self`, includes its own name if it is a key. */
  list(path: string, self: boolean): readonly string[];
  listDirectories(path: string): readonly string[];
}

export interface ServiceRecord {
  readonly target: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

/** Results of DNS lookups. Empty for names that are not resolved yet; the render is then repeated. */
export interface NameLookups {
  addresses(name: string): readonly string[];
  services(name: string): readonly ServiceRecord[];
}

export interface RenderContext {
  readonly keys: KeySource;
  readonly names: NameLookups;
  readonly services?: ServiceSource | undefined;
  readonly budget: Budget;
  /** The result of `datetime`. */
  readonly now: Date;
  /** The initial value of the dot; none by default. */
  readonly item?: { readonly key: string; readonly value: string } | undefined;
  /** Returns the output of another file for `dot`, or undefined if there is no such file. */
  readonly include?: (name: string, dot: GoValue) => ByteString | undefined;
}

export interface GoFunction {
  readonly parameters: readonly Parameter[];
  /** The type of all further arguments. If absent, there can be none. */
  readonly variadic?: Parameter;
  /** Replaces this function if its last argument is piped. */
  readonly piped?: GoFunction;
  /** Called with arguments of the declared types. Throws GoCallError. */
  run(args: readonly GoValue[], context: RenderContext): GoValue;
}

export interface GoMethod<Receiver> {
  readonly parameters: readonly Parameter[];
  run(receiver: Receiver, args: readonly GoValue[]): GoValue;
}

/** Creates a function with `count` string parameters. */
export function textFunction(count: number, run: (...texts: ByteString[]) => GoValue): GoFunction {
  return {
    parameters: Array.from({ length: count }, () => 'string' as const),
    run: (args) => run(...(args as ByteString[])),
  };
}
