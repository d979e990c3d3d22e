/**
 * Skips the implicit layout while the agent lacks permission to write it. Roles created for registrator cover only
 * `/services/`.
 */
import type { CallOptions } from '../../../client/kv/api.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import type { Logger } from '../../../lib/log/log.ts';
import type { Layout } from '../../layouts/layout.ts';
import { isWritable, type Registry } from '../registries/registry.ts';

export class PermittedLayouts {
  readonly #allLayouts: readonly Layout[];
  readonly #explicitLayouts: readonly Layout[];
  readonly #implicitLayout: Layout | undefined;
  readonly #registry: Registry;
  readonly #log: Logger;
  #isDenied = false;
  /** Permissions are probed under a real service name, because the user may have access to specific services only. */
  #probedService = '';

  constructor(layouts: readonly Layout[], registry: Registry, log: Logger) {
    this.#allLayouts = layouts;
    this.#explicitLayouts = withoutImplicitLayout(layouts);
    this.#implicitLayout = layouts.find(({ isImplicit }) => isImplicit);
    this.#registry = registry;
    this.#log = log;
  }

  get current(): readonly Layout[] {
    return this.#isDenied ? this.#explicitLayouts : this.#allLayouts;
  }

  /** If the implicit layout caused `error`, excludes that layout from now on and returns it. */
  async excludeIfDenied(error: unknown, service: string, options: CallOptions): Promise<Layout | undefined> {
    const [implicit, [first]] = [this.#implicitLayout, this.#allLayouts];
    if (implicit === undefined || first === undefined || this.#isDenied || !isDenial(error)) return undefined;
    this.#probedService = service;
    if ((await this.#isWritable(implicit, options)) || !(await this.#isWritable(first, options))) return undefined;
    this.#isDenied = true;
    this.#log.warn(
      { reason: `permission denied: the user needs readwrite permission on ${implicit.root}` },
      'cannot write the json layout; registering addresses only, without tags, weights or states',
    );
    return implicit;
  }

  /** Resolves to true if the missing permission has since been granted. */
  async recheck(options: CallOptions): Promise<boolean> {
    if (!this.#isDenied || !(await this.#isWritable(this.#implicitLayout!, options))) return false;
    this.#isDenied = false;
    return true;
  }

  #isWritable({ root }: Layout, options: CallOptions): Promise<boolean> {
    return isWritable(this.#registry, [`${root}${this.#probedService}/`], options);
  }
}

export function withoutImplicitLayout(layouts: readonly Layout[]): Layout[] {
  return layouts.filter(({ isImplicit }) => !isImplicit);
}

/** Runs a one-off operation, and retries it without the implicit layout if permission is denied. */
export function withPermittedLayouts<T>(
  layouts: readonly Layout[],
  work: (layouts: readonly Layout[]) => Promise<T>,
): Promise<T> {
  return work(layouts).catch((error: unknown) => {
    if (!isDenial(error) || !layouts.some(({ isImplicit }) => isImplicit)) throw error;
    return work(withoutImplicitLayout(layouts));
  });
}
