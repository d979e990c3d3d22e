/** Derives the markers and address records for a writer's instances. An update recomputes only those that changed. */
import {
  formatAddressKey,
  MARKERS_PREFIX,
  type MarkerContent,
  serializeAddressRecord,
} from '../../model/services/hold-marker.ts';
import type { Instance } from '../../model/services/instance.ts';
import { readHoldAttribute } from './hold-attribute.ts';

/** Must not be modified after it has been published. */
export interface MarkedInstance extends Pick<Instance, 'ip' | 'port' | 'protocol' | 'attrs'> {
  /** The instance's node, if it differs from the writer's. */
  readonly remoteNode?: string | undefined;
  /** The leases of its keys, by layout prefix. */
  readonly leases: ReadonlyMap<string, bigint>;
}

/** Keyed by `<name>/<id>`. */
export type MarkedInstances = ReadonlyMap<string, MarkedInstance>;

interface Marker extends Pick<MarkedInstance, 'leases'>, Pick<MarkerContent, 'fixedMs' | 'node'> {
  /** `<name>/<id>` of the instance. */
  readonly name: string;
}

/** A marker without its origin, or the value of an address record. */
export type RegistrationContent = Marker | string;

export class MarkerContents {
  readonly #instances = new Map<string, MarkedInstance>();
  /** This map and the next two are indexed by store key. */
  readonly #markers = new Map<string, RegistrationContent>();
  readonly #addresses = new Map<string, RegistrationContent>();
  readonly #namesByAddress = new Map<string, Set<string>>();

  has(key: string): boolean {
    return this.#markers.has(key) || this.#addresses.has(key);
  }

  listNamesAt(addressKey: string): string[] {
    return [...(this.#namesByAddress.get(addressKey) ?? [])];
  }

  /**
   * Lists markers first, so that a writer claiming an address can find every marker that the address record references.
   * If `keys` is set, compares only those.
   */
  listChangedRecords(
    stored: ReadonlyMap<string, { readonly content: RegistrationContent } | undefined>,
    keys?: ReadonlySet<string>,
  ): [key: string, RegistrationContent][] {
    const changed: [string, RegistrationContent][] = [];
    for (const contents of [this.#markers, this.#addresses]) {
      for (const key of (keys ?? contents).keys()) {
        const content = contents.get(key);
        if (content !== undefined && !isSameContent(stored.get(key)?.content, content)) changed.push([key, content]);
      }
    }
    return changed;
  }

  /** If `changedNames` is set, all other instances stay as they are. Returns the keys that may need a write. */
  update(instances: MarkedInstances, changedNames?: ReadonlySet<string>): string[] {
    const markerKeys: string[] = [];
    const touched = new Map<string, Set<string>>();
    const touch = (instance: MarkedInstance): Set<string> | undefined => {
      if (instance.port === 0) return undefined;
      const key = formatAddressKey(instance);
      const names = this.#namesByAddress.get(key) ?? new Set<string>();
      this.#namesByAddress.set(key, names);
      touched.set(key, names);
      return names;
    };
    for (const name of (changedNames ?? this.#instances).keys()) {
      const previous = this.#instances.get(name);
      if (previous === undefined || isSameInstance(previous, instances.get(name))) continue;
      this.#instances.delete(name);
      this.#markers.delete(MARKERS_PREFIX + name);
      touch(previous)?.delete(name);
    }
    for (const [name, instance] of instances) {
      if (this.#instances.has(name)) continue;
      this.#instances.set(name, instance);
      this.#markers.set(MARKERS_PREFIX + name, {
        name,
        leases: instance.leases,
        fixedMs: readHoldAttribute(instance.attrs),
        node: instance.remoteNode,
      });
      markerKeys.push(MARKERS_PREFIX + name);
      touch(instance)?.add(name);
    }
    for (const [key, names] of touched) {
      if (names.size > 0) this.#addresses.set(key, serializeAddressRecord([...names]));
      else {
        this.#addresses.delete(key);
        this.#namesByAddress.delete(key);
      }
    }
    return [...markerKeys, ...touched.keys()];
  }
}

function isSameInstance(a: MarkedInstance, b: MarkedInstance | undefined): boolean {
  return (
    a.ip === b?.ip &&
    a.port === b.port &&
    a.protocol === b.protocol &&
    a.attrs === b.attrs &&
    a.remoteNode === b.remoteNode &&
    hasSameLeases(a, b)
  );
}

function isSameContent(stored: RegistrationContent | undefined, desired: RegistrationContent): boolean {
  if (stored === desired) return true;
  if (typeof stored !== 'object' || typeof desired !== 'object') return false;
  return stored.fixedMs === desired.fixedMs && stored.node === desired.node && hasSameLeases(stored, desired);
}

/** Runs for every instance in each verification, so a generic deep comparison would be too slow. */
function hasSameLeases(a: Pick<MarkedInstance, 'leases'>, b: Pick<MarkedInstance, 'leases'>): boolean {
  for (const [prefix, lease] of a.leases) if (b.leases.get(prefix) !== lease) return false;
  return a.leases.size === b.leases.size;
}
