/** Looks up a service's override by its current and former IDs. */
import { groupBy } from '../../../model/grouping.ts';
import { isFormerId, stripPort } from '../../../model/services/former-id.ts';
import type { Override } from '../../../model/services/override.ts';
import type { AgentService } from '../../service/service.ts';

export class OverrideIndex {
  readonly #overrides: ReadonlyMap<string, Override>;
  readonly #isDefined: (path: string) => boolean;
  #pathsByStem: ReadonlyMap<string, readonly string[]> | undefined;
  #dependsOnOtherServices = false;

  /**
   * Both arguments use `<name>/<id>` paths. If `isDefined` returns true for a path, its override applies only to that
   * service.
   */
  constructor(overrides: ReadonlyMap<string, Override>, isDefined: (path: string) => boolean) {
    this.#overrides = new Map(overrides);
    this.#isDefined = isDefined;
  }

  /** Whether a result so far could change when another service is added or removed. */
  get dependsOnOtherServices(): boolean {
    return this.#dependsOnOtherServices;
  }

  /** The current ID takes precedence. */
  find(service: AgentService): Override {
    if (this.#overrides.size === 0) return {};
    const { name, id, consul } = service;
    const current = this.#overrides.get(`${name}/${id}`) ?? {};
    if (consul === undefined) return current;
    this.#pathsByStem ??= groupBy(this.#overrides.keys(), stripPort);
    const paths = [...(this.#pathsByStem.get(stripPort(`${name}/${id}`)) ?? []), `${name}/${consul.formerId ?? id}`];
    const formerPaths = paths.filter(
      (path) => this.#overrides.has(path) && isFormerId(service, path.slice(name.length + 1)),
    );
    this.#dependsOnOtherServices ||= formerPaths.length > 0;
    return formerPaths
      .filter((path) => !this.#isDefined(path))
      .map((path) => this.#overrides.get(path)!)
      .reduce(
        (found, former) => ({ state: found.state ?? former.state, weight: found.weight ?? former.weight }),
        current,
      );
  }
}
