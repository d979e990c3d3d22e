/** Looks up a service's override by its current and former IDs, and by its node. */
import { groupBy } from '../../../model/grouping.ts';
import { isFormerId, stripPort } from '../../../model/services/former-id.ts';
import { readNodeFromId } from '../../../model/services/instance.ts';
import { listNodeNames, parseNodeDrainKey } from '../../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX, type Override } from '../../../model/services/override.ts';
import type { AgentService } from '../../service/service.ts';

export class OverrideIndex {
  readonly #overrides: ReadonlyMap<string, Override>;
  readonly #drainedNodes = new Set<string>();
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
    for (const [path, { state }] of overrides) {
      const node = parseNodeDrainKey(OVERRIDES_PREFIX + path);
      if (node !== undefined && state !== undefined) this.#drainedNodes.add(node);
    }
  }

  /** Whether a result so far could change when another service is added or removed. */
  get dependsOnOtherServices(): boolean {
    return this.#dependsOnOtherServices;
  }

  find(service: AgentService): Override {
    const own = this.#findById(service);
    return own.state === undefined && this.#isOnDrainedNode(service) ? { ...own, state: 'draining' } : own;
  }

  #isOnDrainedNode({ id, node, attrs: { cluster } }: AgentService): boolean {
    if (this.#drainedNodes.size === 0) return false;
    // Only a Kubernetes instance has an ID that starts with its cluster.
    const names = listNodeNames(node, cluster === readNodeFromId(id) ? cluster : undefined);
    return names.some((name) => this.#drainedNodes.has(name));
  }

  /** The current ID takes precedence. */
  #findById(service: AgentService): Override {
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
