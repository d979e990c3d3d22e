/** Types for template functions and the context they run in. */

import type { TemplateData } from '../../confd/templates/go/template-data.ts';
import type { RouteSource } from '../../confd/templates/sources/routes.ts';
import type { ServiceSource } from '../../confd/templates/sources/services.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import type { Budget } from './budget.ts';
import type { GoValue } from './values.ts';

/** Go parameter types. A missing value becomes nil for `any` and stays missing for `value`. */
export type Parameter = 'string' | 'int' | 'time.Duration' | 'any' | 'value' | '[]string' | '[]memkv.KVPair';

/** The keys that a render can read. Strings use the encoding in byte-text.ts. */
export interface KeySource {
  /** Number of keys and directories visited so far. Used to meter the cost of calls. */
  readonly visitedCount: number;
  value(key: string): string | undefined;
  glob(pattern: string): readonly { key: string; value: string }[];
  /** Returns the names under a path. With `self`, also includes the path's own name if it is a key. */
  list(path: string, self: boolean): readonly string[];
  listDirectories(path: string): readonly string[];
}

export interface ServiceRecord {
  readonly target: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

/** DNS lookup results. A name that has not been resolved yet returns an empty list, and the render is retried later. */
export interface NameLookups {
  addresses(name: string): readonly string[];
  services(name: string): readonly ServiceRecord[];
}

export interface RenderContext {
  readonly keys: KeySource;
  readonly names: NameLookups;
  readonly services?: ServiceSource | undefined;
  readonly routes?: RouteSource | undefined;
  readonly budget: Budget;
  /** The result of `datetime`. */
  readonly now: Date;
  /** The initial value of dot. Unset by default. */
  readonly item?: { readonly key: string; readonly value: string } | undefined;
  /** The initial value of dot in a proxy's template. */
  readonly proxy?: TemplateData | undefined;
  /** Renders another file with `dot` and returns its output, or undefined if there is no such file. */
  readonly include?: (name: string, dot: GoValue) => ByteString | undefined;
  /** Returns the output of a template that the current file defines. Set by the executor. */
  readonly executeTemplate?: (name: ByteString, dot: GoValue) => ByteString;
}

export interface GoFunction {
  readonly parameters: readonly Parameter[];
  /** The type of any additional arguments. If omitted, the function is not variadic. */
  readonly variadic?: Parameter;
  /** The variant to call instead when the last argument is piped. */
  readonly piped?: GoFunction;
  /** Set if the result lists instances, or only service names, from the catalog. */
  readonly lists?: 'instances' | 'services';
  /** Called with arguments of the declared types. Throws GoCallError. */
  run(args: readonly GoValue[], context: RenderContext): GoValue;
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
