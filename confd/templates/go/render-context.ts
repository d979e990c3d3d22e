/** What the renderer's template functions can read. */
import type { ByteString } from '../../../core/util/bytes.ts';
import type { ExecutionContext, GoFunction } from '../../../lib/go-template/function.ts';
import type { GoValue } from '../../../lib/go-template/values.ts';
import type { RouteSource } from '../sources/routes.ts';
import type { ServiceSource } from '../sources/services.ts';
import type { TemplateData } from './template-data.ts';

/** The keys that a render can read. Strings use the encoding in byte-text.ts. */
export interface TemplateKeys {
  /** Number of keys and directories visited so far. Used to meter the cost of calls. */
  readonly visitedCount: number;
  exists(key: string): boolean;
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

export interface RenderContext extends ExecutionContext {
  readonly keys: TemplateKeys;
  readonly names: NameLookups;
  readonly services?: ServiceSource | undefined;
  readonly routes?: RouteSource | undefined;
  /** The result of `datetime`. */
  readonly now: Date;
  /** The initial value of dot. Unset by default. */
  readonly item?: { readonly key: string; readonly value: string } | undefined;
  /** The initial value of dot in a proxy's template. */
  readonly proxy?: TemplateData | undefined;
  /** Renders another file with `dot` and returns its output, or undefined if there is no such file. */
  readonly include?: (name: string, dot: GoValue) => ByteString | undefined;
}

export interface RenderFunction extends GoFunction<RenderContext> {
  /** Set if the result lists instances, or only service names, from the catalog. */
  readonly lists?: 'instances' | 'services';
}
