/**
 * Service access for one synchronous render. A service that is not loaded yet reads as empty, and the render is
 * repeated.
 */

import { formatDirectory, LAYOUT_ROOTS } from '../../client/catalog/catalog-feed.ts';
import { GoCallError } from '../../lib/go-template/errors.ts';
import { compareText, sortText } from '../../lib/text/go-path.ts';
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import type { Instance } from '../../model/services/instance.ts';
import type { TrackingReader } from '../keys/reader.ts';
import type { ServedRoutes } from '../routes/route-catalog.ts';
import type { CertificateSet, RoutedPort, RoutedSite, RouteSource } from '../templates/sources/routes.ts';
import type { InstanceView, ServiceQuery, ServiceSource, ServiceSummary } from '../templates/sources/services.ts';
import { collectTags } from './list-index.ts';
import { NodeReader } from './node-reader.ts';
import type { ServiceCatalog } from './service-catalog.ts';
import { TemplateInstance, toConsulStatus } from './template-instance.ts';

/** Returns the dependency key for a service. It ends with a slash, so it never collides with a key in the tree. */
export const toDependencyKey = (name: string): string => formatDirectory(LAYOUT_ROOTS.address, name);

export class ServiceReader implements ServiceSource, RouteSource {
  /** The services that the render requested or found on a node, plus {@link ALL_SERVICES} for `services`. */
  readonly usedServices = new Set<string>();
  /** IDs of the unusable instances returned to the render, keyed by service. */
  readonly unusable = new Map<string, Set<string>>();
  /** IDs of the held instances returned to the render, keyed by service. Filters may exclude other held instances. */
  readonly held = new Map<string, Set<string>>();
  /** IDs of the usable instances that the routes do not include yet, keyed by service. */
  readonly delayed = new Map<string, Set<string>>();
  /** The names in {@link usedServices} whose instances were found under a case variant. */
  readonly caseVariantNames = new Set<string>();
  /** For each query of the current run, whether any instance matches its name, tags and attributes. */
  queries = new Map<string, boolean>();
  readonly catalog = new NodeReader({
    openNodes: () => this.#openNodes(),
    listInstances: (name) => (name === undefined ? this.#listAllInstances() : this.#listInstances(name)),
    onListed: (instances) => {
      for (const { name } of instances) this.usedServices.add(name);
      this.#noteListed(instances);
    },
    dependOn: (key) => this.#keys.dependOn(key),
  });
  readonly #listedServices = new Set<string>();
  readonly #catalog: ServiceCatalog | undefined;
  readonly #keys: TrackingReader;
  readonly #includeHeld: boolean;
  readonly #mayLoad: boolean;
  #isIncomplete = false;
  #usesRoutes = false;
  #routes: ServedRoutes | undefined;

  /** `keys` records the dependencies. If `mayLoad` is false, the render sees only services that are already loaded. */
  constructor(catalog: ServiceCatalog | undefined, keys: TrackingReader, includeHeld: boolean, mayLoad = true) {
    this.#catalog = catalog;
    this.#keys = keys;
    this.#includeHeld = includeHeld;
    this.#mayLoad = mayLoad;
  }

  get isIncomplete(): boolean {
    return this.#isIncomplete;
  }

  get usesRoutes(): boolean {
    return this.#usesRoutes;
  }

  /** Like Consul, matches names and tags case-insensitively, but only if there is no exact match. */
  instances(query: ServiceQuery): InstanceView[] {
    const { name } = query;
    if (name.includes('/')) throw new GoCallError('a service name cannot contain "/"');
    const catalog = name === '' ? undefined : this.#open(name);
    if (catalog === undefined) return [];
    const hasInstances = (each: string): boolean => catalog.selectSorted(each).length > 0;
    const label = [[...query.tags, name].join('.'), ...query.attrs.map((pair) => pair.join('='))].join(' ');
    this.queries.set(label, false);
    if (hasInstances(name)) return this.#select(catalog, query, label);
    // If all services are being watched, a new case variant arrives on that watch.
    this.#keys.dependOn(toDependencyKey(ALL_SERVICES));
    const variants = catalog.listVariants(name).filter((other) => this.#open(other) !== undefined);
    const found = variants.filter(hasInstances);
    if (found.length === 0) {
      catalog.watchVariants();
      return this.#select(catalog, query, label);
    }
    for (const each of [name, ...variants]) if (!found.includes(each)) this.caseVariantNames.add(each);
    return found
      .flatMap((other) => this.#select(catalog, { ...query, name: other }, label))
      .sort((a, b) => compareText(a.id, b.id));
  }

  #select(catalog: ServiceCatalog, { name, tags, attrs, states }: ServiceQuery, label: string): InstanceView[] {
    if (tags.length + attrs.length > 0) catalog.checkFilter(name);
    const tagTests = tags.map((tag) => {
      const hasTag = (instance: Instance): boolean => instance.tags.includes(tag);
      if (catalog.selectSorted(name, hasTag).length > 0) return hasTag;
      return (instance: Instance) => instance.tags.some((other) => other.toLowerCase() === tag.toLowerCase());
    });
    const matches = (instance: Instance): boolean =>
      // An unresolved instance has no address yet, so even a template that fails open cannot use it.
      !instance.consul?.isUnresolved &&
      tagTests.every((test) => test(instance)) &&
      attrs.every(([key, value]) => (Object.hasOwn(instance.attrs, key) ? instance.attrs[key] : '') === value);
    const isWanted = (instance: CatalogInstance): boolean =>
      (this.#includeHeld || !instance.held) &&
      (states.includes(instance.state) || states.includes('any') || states.includes(toConsulStatus(instance)));
    const matching = catalog.selectSorted(name, matches);
    if (matching.length > 0) this.queries.set(label, true);
    const selected = matching.filter(isWanted);
    this.#noteListed(selected);
    const detailsError = catalog.findDetailsError(name);
    return selected.map((instance) => new TemplateInstance(instance, this.catalog.toEntry(instance), detailsError));
  }

  hasListed(name: string): boolean {
    return this.#listedServices.has(name);
  }

  summaries(): ServiceSummary[] {
    const catalog = this.#open(ALL_SERVICES);
    if (catalog === undefined) return [];
    return sortText(catalog.names()).flatMap((name) => {
      const tags = catalog.findIndex(name)?.tags ?? this.#readTagsWithHeld(name);
      if (tags === undefined) return [];
      this.#listedServices.add(name);
      return { name, tags, detailsError: catalog.findDetailsError(name) };
    });
  }

  /** Returns undefined if the service has no instances. */
  #readTagsWithHeld(name: string): readonly string[] | undefined {
    const instances = this.#listInstances(name);
    for (const { id, held } of instances) if (held) addId(this.held, name, id);
    return instances.length === 0 ? undefined : collectTags(instances);
  }

  sites(): readonly RoutedSite[] {
    return this.#readRoutes()?.sites ?? [];
  }

  sitesWithOptions(): readonly RoutedSite[] {
    return this.#readRoutes()?.sitesWithOptions ?? [];
  }

  ports(): readonly RoutedPort[] {
    return this.#readRoutes()?.ports ?? [];
  }

  #readRoutes(): ServedRoutes | undefined {
    const catalog = this.#openRoutes();
    if (catalog === undefined || this.#routes !== undefined) return this.#routes;
    const routes = catalog.routes.read(this.#includeHeld);
    for (const [name, heldIds] of routes.services) {
      this.#open(name);
      for (const id of heldIds) addId(this.held, name, id);
      for (const id of catalog.routes.listDelayed(name)) addId(this.delayed, name, id);
    }
    this.#routes = routes;
    return routes;
  }

  certificates(): CertificateSet | undefined {
    return this.#openRoutes()?.routes.certificates;
  }

  certificateChoices(): ReadonlyMap<string, string> {
    return this.#openRoutes()?.routes.certificateChoices ?? new Map();
  }

  #openRoutes(): ServiceCatalog | undefined {
    this.#usesRoutes = true;
    const isLoaded = this.#catalog?.routes.request();
    const catalog = this.#open(ALL_SERVICES);
    catalog?.checkRoutes();
    this.#isIncomplete ||= !isLoaded;
    return isLoaded ? catalog : undefined;
  }

  #noteListed(instances: readonly { name: string; id: string; state: string; held?: boolean }[]): void {
    for (const { name, id, state, held } of instances) {
      if (state !== 'up') addId(this.unusable, name, id);
      if (held) addId(this.held, name, id);
    }
  }

  /** The service must have been opened. */
  #listInstances(name: string): CatalogInstance[] {
    return this.#requireCatalog()
      .select(name)
      .filter(({ held }) => this.#includeHeld || !held);
  }

  #listAllInstances(): CatalogInstance[] {
    const names = this.#open(ALL_SERVICES)?.names() ?? [];
    for (const name of names) this.#keys.dependOn(toDependencyKey(name));
    return names.flatMap((name) => this.#listInstances(name));
  }

  #requireCatalog(): ServiceCatalog {
    if (this.#catalog === undefined) throw new GoCallError('services require the etcdv3 backend; add it to --backend');
    return this.#catalog;
  }

  #openNodes(): { catalog: ServiceCatalog; isReady: boolean } {
    const catalog = this.#requireCatalog();
    const isReady = this.#mayLoad ? catalog.requestNodes() : catalog.nodes.isReady;
    this.#isIncomplete ||= !isReady;
    return { catalog, isReady };
  }

  #open(name: string): ServiceCatalog | undefined {
    const catalog = this.#requireCatalog();
    this.usedServices.add(name);
    this.#keys.dependOn(toDependencyKey(name));
    if (this.#mayLoad ? catalog.request(name) : catalog.isReady(name)) return catalog;
    this.#isIncomplete = true;
    return undefined;
  }
}

function addId(ids: Map<string, Set<string>>, name: string, id: string): void {
  ids.set(name, (ids.get(name) ?? new Set<string>()).add(id));
}
