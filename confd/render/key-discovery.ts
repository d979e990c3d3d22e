/** Loads the keys of templates that do not declare them, by rendering each one until it lacks nothing. */
import { INFERRED_PATHS_MAX } from '../keys/inferred-scopes.ts';
import type { KeySource } from '../keys/key-source.ts';
import type { ServiceCatalog } from '../services/service-catalog.ts';
import type { TemplateRun } from './template-run.ts';

/** A service or DNS lookup can precede each path. */
const DISCOVERY_ROUNDS_MAX = 3 * INFERRED_PATHS_MAX;

export class KeyDiscovery {
  readonly #source: KeySource;
  readonly #catalog: ServiceCatalog | undefined;
  readonly #updateScopes: () => void;
  #failure: unknown;

  /** `updateScopes` passes the current scopes of all templates to `source`. */
  constructor(source: KeySource, catalog: ServiceCatalog | undefined, updateScopes: () => void) {
    this.#source = source;
    this.#catalog = catalog;
    this.#updateScopes = updateScopes;
  }

  /** The last error from the key source, which a one-time run may retry. */
  get failure(): unknown {
    return this.#failure;
  }

  /**
   * The trial renders do not wait for all ranges to reach one revision, which would cost a request per range in every
   * round. The caller must therefore render again from a snapshot.
   */
  async discover(run: TemplateRun, signal: AbortSignal): Promise<void> {
    for (let round = 0; run.lacksNames; round++) {
      signal.throwIfAborted();
      if (round === DISCOVERY_ROUNDS_MAX)
        throw new Error(`too many chained lookups in the template; the limit is ${DISCOVERY_ROUNDS_MAX}`);
      // The missing path may have been computed from a service or DNS name that is missing too.
      if (run.lacksServices) await this.#catalog?.load(signal);
      else if (run.lacksAddresses) await run.resolveNames('unresolved');
      else await this.#loadMissingPath(run, signal);
      run.rehearse(this.#source.tree);
    }
  }

  /** Called after the final render. */
  settle(runs: readonly TemplateRun[]): void {
    if (runs.filter(({ inferred }) => inferred?.settle()).length > 0) this.#updateScopes();
  }

  async #loadMissingPath({ inferred }: TemplateRun, signal: AbortSignal): Promise<void> {
    const request = inferred?.missing;
    if (inferred === undefined || request === undefined) return;
    try {
      // An unreadable range would never load, and would block every template that shares it.
      const refusal = await this.#source.findRefusal?.(request, signal);
      if (refusal !== undefined) return inferred.refuse(request, refusal);
      inferred.add(request);
      this.#updateScopes();
      await this.#source.load(request.path, signal);
    } catch (error) {
      this.#failure = error;
      throw error;
    }
  }
}
