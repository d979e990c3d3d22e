/** Tracks, for `--publish`, which services a file uses and which instances it was last written and reloaded with. */
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import {
  type AppliedList,
  PUBLISHED_DRAINED_MAX,
  PUBLISHED_HELD_MAX,
  PUBLISHED_SERVICES_MAX,
  type PublishedTemplate,
} from '../../model/renderer-report.ts';
import { isOutOfService } from '../../model/services/catalog.ts';
import type { Instance } from '../../model/services/instance.ts';
import {
  DEFAULT_PREFIXES,
  INSTANCE_LAYOUTS,
  type InstanceLayout,
  parseInstanceRecord,
} from '../../model/services/layout.ts';
import { digestInstances } from '../../model/services/list-digest.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { RenderReads } from '../keys/reader.ts';
import { inScope } from '../keys/scope.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import type { ServiceCatalog } from '../services/service-catalog.ts';
import type { ServiceReader } from '../services/service-reader.ts';

/** Keyed by service. If the template lists all services, {@link ALL_SERVICES} represents those with no instances. */
export type ServiceLists = ReadonlyMap<string, AppliedList>;

/** Returns the layout and service of a path in the default layouts; {@link ALL_SERVICES} for the layout itself. */
function parseServicePath(path: string): [InstanceLayout, string] | undefined {
  const layout = INSTANCE_LAYOUTS.find((each) => inScope(DEFAULT_PREFIXES[each], path));
  return layout && [layout, path.split('/', 3)[2] ?? ALL_SERVICES];
}

/** If a file reads a service in two ways, a layout counts as applied only when both reads agree. */
function mergeAppliedLists(a: AppliedList | undefined, b: AppliedList): AppliedList {
  if (a === undefined) return b;
  const [address, json] = INSTANCE_LAYOUTS.map((layout) => {
    const [first, second] = [a[layout] ?? b[layout], b[layout] ?? a[layout]];
    return first === second ? first : '';
  });
  const merge = (field: 'held' | 'unusable' | 'delayed'): string[] => [
    ...new Set([...(a[field] ?? []), ...(b[field] ?? [])]),
  ];
  const drained = address === '' || json === '' ? undefined : (a.drained ?? b.drained);
  return { address, json, held: merge('held'), unusable: merge('unusable'), delayed: merge('delayed'), drained };
}

const markUnapplied = ({ address, json }: AppliedList): AppliedList => ({ address: address && '', json: json && '' });

export class AppliedServices {
  readonly #tree: KeyTree;
  readonly #catalog: ServiceCatalog | undefined;
  /** Instance lists from the catalog and from each layout in the tree, cached per service until it changes. */
  readonly #lists = new Map<string, Partial<Record<InstanceLayout | 'catalog', AppliedList>>>();
  /** Recently changed services, oldest first. */
  readonly #recentlyChangedServices = new Set<string>();

  constructor(tree: KeyTree, catalog: ServiceCatalog | undefined) {
    this.#tree = tree;
    this.#catalog = catalog;
  }

  /** Returns whether the key belongs to a service. */
  recordKeyChange(key: string): boolean {
    const [, name] = parseServicePath(key) ?? [];
    if (name !== undefined) this.recordServiceChange(name);
    return name !== undefined;
  }

  recordServiceChange(name: string): void {
    this.#lists.delete(name);
    this.#recentlyChangedServices.delete(name);
    this.#recentlyChangedServices.add(name);
    const [oldest] = this.#recentlyChangedServices;
    if (this.#recentlyChangedServices.size > PUBLISHED_SERVICES_MAX && oldest !== undefined)
      this.#recentlyChangedServices.delete(oldest);
  }

  /**
   * Captures the current instances of the services that a render read, either as keys or through `service` (`used`).
   */
  capture(
    resource: TemplateResource,
    reads: RenderReads,
    used: ReadonlySet<string>,
    received?: Pick<ServiceReader, 'unusable' | 'held' | 'delayed'>,
  ): ServiceLists {
    const lists = new Map<string, AppliedList>();
    const add = (name: string, list: AppliedList): void =>
      void lists.set(name, mergeAppliedLists(lists.get(name), resource.holds ? list : { ...list, held: undefined }));
    const catalog = this.#catalog;
    // A service with no instances appears in the report only if the template requests it by name.
    const others = used.has(ALL_SERVICES) ? (catalog?.names() ?? []) : [];
    for (const name of [...used, ...others.filter((other) => !used.has(other) && catalog!.hasInstances(other))]) {
      const list = catalog?.isReady(name)
        ? this.#fromCatalog(catalog, name, received?.delayed.get(name))
        : { address: '' };
      const [held, unusable] = [received?.held.get(name), received?.unusable.get(name)];
      // Most lists are shared with the cache, because a render can use thousands.
      add(name, held || unusable ? { ...list, held: [...(held ?? [])], unusable: [...(unusable ?? [])] } : list);
    }
    for (const [layout, name] of this.#findKeyUses(resource, reads)) add(name, this.#fromTree(layout, name));
    return lists;
  }

  /**
   * Updates the lists of a file that no change affected, skipping services whose templates have not been notified yet.
   */
  refresh(applied: ServiceLists | undefined, current: ServiceLists): ServiceLists {
    const isUsed = (name: string): boolean => name !== ALL_SERVICES && (current.has(name) || !!applied?.has(name));
    const pending = this.#catalog?.listPending().filter(isUsed) ?? [];
    if (pending.length === 0) return current;
    const lists = new Map(current);
    for (const name of pending) lists.set(name, applied?.get(name) ?? markUnapplied(current.get(name)!));
    return lists;
  }

  /** Returns the report fields for all of a template's files. */
  describe(
    files: readonly ServiceLists[],
  ): Pick<PublishedTemplate, 'services' | 'otherServices' | 'servicesTruncated'> {
    const all = new Map<string, AppliedList>();
    for (const lists of files) for (const [name, list] of lists) all.set(name, mergeAppliedLists(all.get(name), list));
    const otherServices = all.get(ALL_SERVICES);
    all.delete(ALL_SERVICES);
    // A truncated report must still name a service that has lost its last instance.
    const isTruncated = all.size > PUBLISHED_SERVICES_MAX;
    const latest = [...this.#recentlyChangedServices].filter(
      (name) => name !== ALL_SERVICES && (all.has(name) || (isTruncated && otherServices)),
    );
    const names = [...new Set([...latest, ...all.keys()])].slice(0, PUBLISHED_SERVICES_MAX).sort();
    let room = PUBLISHED_DRAINED_MAX;
    const limit = (list: AppliedList): AppliedList => {
      const drained = list.drained?.filter(({ id }) => !list.unusable?.includes(id)).slice(0, room) ?? [];
      room -= drained.length;
      return drained.length === 0 ? limitIds(list) : { ...limitIds(list), drained };
    };
    return {
      services: Object.fromEntries(names.map((name) => [name, limit(all.get(name) ?? otherServices ?? {})])),
      otherServices: otherServices && limitIds(otherServices),
      servicesTruncated: isTruncated || undefined,
    };
  }

  /** Only complete directories count, because the tree has no keys outside the scopes. */
  *#findKeyUses({ scopes, prefix }: TemplateResource, reads: RenderReads): Generator<[InstanceLayout, string]> {
    const globs = [...reads.globs.values()].flatMap(({ directory, glob }) => {
      const roots = Object.values(DEFAULT_PREFIXES).filter((root) => inScope(directory, root));
      return [directory, ...roots.filter((root) => glob.match(`${root}/name/id`.slice(prefix.length)))];
    });
    // The catalog's dependencies end with a slash, and a value directly under a layout's prefix is not a service.
    const isPlainValue = (key: string): boolean =>
      key.split('/').length === 3 && this.#tree.node(key)?.value !== undefined;
    const paths = [
      ...reads.names,
      ...globs,
      ...[...reads.keys].filter((key) => !key.endsWith('/') && !isPlainValue(key)),
    ];
    const directories = new Map(
      paths.flatMap((path) => [parseServicePath(path)].flatMap((use) => (use ? [[use.join('/'), use] as const] : []))),
    );
    for (const [layout, name] of directories.values()) {
      const root = DEFAULT_PREFIXES[layout];
      const children = name === ALL_SERVICES ? [...(this.#tree.node(root)?.children?.keys() ?? [])] : [];
      const scoped =
        name === ALL_SERVICES
          ? scopes.filter((scope) => inScope(root, scope)).flatMap((scope) => parseServicePath(scope)?.[1] ?? [])
          : [];
      for (const each of new Set([name, ...children, ...scoped])) {
        if (scopes.some((scope) => inScope(scope, each === ALL_SERVICES ? root : `${root}/${each}`)))
          yield [layout, each];
      }
    }
  }

  #fromCatalog(catalog: ServiceCatalog, name: string, delayed?: ReadonlySet<string>): AppliedList {
    const read = (): AppliedList => {
      const records = catalog.listRecords(name).filter(({ instance }) => !delayed?.has(instance.id));
      const [address, json] = INSTANCE_LAYOUTS.map((layout) =>
        digestInstances(records.filter((record) => record.layout === layout).map(({ instance }) => instance)),
      );
      const drained = records.flatMap(({ instance }) => {
        const { id, ip, port } = instance;
        return isOutOfService(instance) && port !== 0 ? { id, ip, port } : [];
      });
      return drained.length === 0 ? { address, json } : { address, json, drained };
    };
    const list = delayed ? { ...read(), delayed: [...delayed] } : this.#getOrLoad(name, 'catalog', read);
    return catalog.hasDetails(name) ? list : { ...list, json: undefined };
  }

  #fromTree(layout: InstanceLayout, name: string): AppliedList {
    return this.#getOrLoad(name, layout, () => {
      const directory = name === ALL_SERVICES ? undefined : this.#tree.node(`${DEFAULT_PREFIXES[layout]}/${name}`);
      const instances: Instance[] = [];
      const held: string[] = [];
      for (const { name: id, value, isHeld } of directory?.children?.values() ?? []) {
        const record = typeof value === 'string' ? parseInstanceRecord(`${name}/${id}`, value) : undefined;
        if (isHeld) held.push(id);
        else if (!(record instanceof InvalidRecord) && record?.layout === layout) instances.push(record.instance);
      }
      return { [layout]: digestInstances(instances), held };
    });
  }

  #getOrLoad(name: string, source: InstanceLayout | 'catalog', read: () => AppliedList): AppliedList {
    const lists = this.#lists.get(name) ?? {};
    this.#lists.set(name, lists);
    lists[source] ??= read();
    return lists[source];
  }
}

/** Returns the lists for an outdated file: the applied lists, plus any services that it has started using. */
export function withUnapplied(applied: ServiceLists | undefined, current: ServiceLists): ServiceLists {
  return new Map([...[...current].map(([name, list]) => [name, markUnapplied(list)] as const), ...(applied ?? [])]);
}

function limitIds({ address, json, held = [], unusable = [], delayed = [] }: AppliedList): AppliedList {
  const limit = (ids: readonly string[]) =>
    ids.length === 0 ? undefined : ids.toSorted().slice(0, PUBLISHED_HELD_MAX);
  return {
    address,
    json,
    held: limit(held),
    heldTruncated: held.length > PUBLISHED_HELD_MAX || undefined,
    unusable: limit(unusable),
    delayed: limit(delayed),
  };
}
