/**
 * Encoded endpoints of the services that clients subscribe to. They track the catalog and keep their last known value
 * while the cluster is unreachable.
 */

import type { Instance } from '../../../model/services/instance.ts';
import type { ServiceLookup } from '../../catalog/service-lookup.ts';
import { buildLocalities } from './localities.ts';
import type { Any } from './messages.ts';
import { encodeEndpoints } from './resources.ts';

/** Called when a service's endpoints first become known, and after each change. */
export type AssignmentListener = (name: string) => void;

interface Assignment {
  readonly listeners: Set<AssignmentListener>;
  readonly unsubscribe: () => void;
  usableInstances: readonly Instance[];
  zones: ReadonlySet<string>;
  /** Keyed by client zone. Clients in a zone without instances share the entry for ''. */
  readonly encodedByZone: Map<string, Any>;
}

export class Assignments {
  readonly #catalog: ServiceLookup;
  readonly #byName = new Map<string, Assignment>();
  readonly #changedServices = new Set<string>();

  constructor(catalog: ServiceLookup) {
    this.#catalog = catalog;
  }

  /** The key prefix under which services are stored. */
  get prefix(): string {
    return this.#catalog.root;
  }

  subscribe(name: string, listener: AssignmentListener): void {
    let assignment = this.#byName.get(name);
    if (assignment === undefined) {
      const unsubscribe = this.#catalog.subscribe(name, () => this.#scheduleUpdate(name));
      assignment = {
        listeners: new Set(),
        unsubscribe,
        usableInstances: [],
        zones: new Set(),
        encodedByZone: new Map(),
      };
      this.#byName.set(name, assignment);
      this.#update(name, assignment);
    }
    assignment.listeners.add(listener);
  }

  unsubscribe(name: string, listener: AssignmentListener): void {
    const assignment = this.#byName.get(name);
    assignment?.listeners.delete(listener);
    if (assignment?.listeners.size !== 0) return;
    assignment.unsubscribe();
    this.#byName.delete(name);
  }

  /**
   * Returns the endpoints of a subscribed service for a client in `zone`, or undefined if they have not been loaded
   * from the store yet.
   */
  get(name: string, zone: string): Any | undefined {
    const assignment = this.#byName.get(name);
    if (assignment === undefined || assignment.encodedByZone.size === 0) return undefined;
    const { encodedByZone, usableInstances, zones } = assignment;
    const key = zones.has(zone) ? zone : '';
    const resource = encodedByZone.get(key) ?? encodeEndpoints(name, buildLocalities(usableInstances, key));
    encodedByZone.set(key, resource);
    return resource;
  }

  /** Whether a subscribed service is known to have no usable instances. */
  isEmpty(name: string): boolean {
    const assignment = this.#byName.get(name);
    return assignment !== undefined && assignment.encodedByZone.size > 0 && assignment.usableInstances.length === 0;
  }

  close(): void {
    for (const { unsubscribe } of this.#byName.values()) unsubscribe();
    this.#byName.clear();
  }

  /** Batches changes that arrive in the same event loop iteration. */
  #scheduleUpdate(name: string): void {
    if (this.#changedServices.size === 0) setImmediate(() => this.#updateChangedServices());
    this.#changedServices.add(name);
  }

  #updateChangedServices(): void {
    const names = [...this.#changedServices];
    this.#changedServices.clear();
    for (const name of names) {
      const assignment = this.#byName.get(name);
      if (assignment !== undefined && this.#update(name, assignment)) {
        for (const listener of assignment.listeners) listener(name);
      }
    }
  }

  /** Returns whether the endpoints that clients see have changed. */
  #update(name: string, assignment: Assignment): boolean {
    if (!this.#catalog.isKnown(name)) return false;
    const { encodedByZone } = assignment;
    // gRPC clients connect before sending a request, so the response need not wait for the probes.
    void this.#catalog.ensureLoaded(name);
    const usable = this.#catalog
      .listGuarded(name, ({ protocol, port }) => protocol === 'tcp' && port !== 0)
      .filter(({ weight }) => weight > 0);
    const before = encodedByZone.get('');
    const after = encodeEndpoints(name, buildLocalities(usable, ''));
    if (before !== undefined && Buffer.compare(before.value, after.value) === 0) return false;
    assignment.usableInstances = usable;
    assignment.zones = new Set(usable.map(({ attrs }) => attrs.zone ?? ''));
    encodedByZone.clear();
    encodedByZone.set('', after);
    return true;
  }
}
