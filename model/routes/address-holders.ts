/**
 * Keeps a user's routes away from an address that another user's routes already lead to, because they would lead past
 * that user's access rules. Roster cannot tell who really listens there, so the rule only keeps newcomers out: a user
 * who has once been admitted to an address is never rejected while the address stays in use.
 *
 * An instance without routes holds nothing. It has no such rules, and may be an exporter next to the real owner.
 */
import { compareCodeUnits, groupBy } from '../grouping.ts';
import type { TakenAddress } from '../routing-report.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import { classifyAddress, normalizeAddress } from './address-class.ts';
import { declaresRoutes, type RoutedInstance } from './claims.ts';

/** How long newcomers stay out after the holder was last live, so that a restart or a failed check admits nobody. */
export const ADDRESS_GRACE_MS = 60_000;

type StoredInstance = Instance & Pick<RoutedInstance, 'created' | 'held'>;

/** The users admitted to each address at which several users have met. */
export type AddressUsers = Readonly<Record<string, readonly string[]>>;

interface AddressState<T> {
  instances: readonly T[];
  /** The instances that this renderer served before a newcomer arrived. */
  served: ReadonlySet<string>;
  /** The service that was last live here for an admitted user, and since when it no longer is. */
  holder?: { readonly service: string; readonly goneMs?: number };
}

/** Addresses are reused, so an instance that may be gone holds none. */
const isLive = ({ held, state }: StoredInstance): boolean => !held && state !== 'failing' && state !== 'starting';

const toKey = ({ name, id }: StoredInstance): string => `${name}/${id}`;

function toAddress({ ip, port, node }: StoredInstance): string {
  const endpoint = formatEndpoint({ ip: normalizeAddress(ip), port });
  return node !== undefined && classifyAddress(ip) === 'loopback' ? `${endpoint} on ${node}` : endpoint;
}

export class AddressHolders<T extends StoredInstance> {
  readonly #states = new Map<string, AddressState<T>>();
  /** Keyed by service. */
  readonly #addresses = new Map<string, ReadonlySet<string>>();
  readonly #admitted: Map<string, readonly string[]>;
  /** The addresses that need {@link decide}. */
  readonly #shared = new Set<string>();
  /** Examined only when a result is read, so that the order in which services are loaded does not matter. */
  readonly #changed = new Set<string>();
  #previousServices: ReadonlySet<string>;

  /** The arguments are what an earlier run has saved: its {@link admitted} users, and the services that it routed. */
  constructor(admitted: AddressUsers = {}, previousServices: Iterable<string> = []) {
    this.#admitted = new Map(Object.entries(admitted));
    this.#previousServices = new Set(previousServices);
  }

  /** The instances whose users {@link decide} needs. */
  get contenders(): T[] {
    return this.#listShared().flatMap(([, { instances }]) => instances);
  }

  get admitted(): AddressUsers {
    return Object.fromEntries(
      this.#listShared().flatMap(([address]) => {
        const users = this.#admitted.get(address);
        return users === undefined ? [] : [[address, users]];
      }),
    );
  }

  /** Replaces the instances of a service. */
  update(service: string, instances: readonly T[]): void {
    const own = groupBy(
      instances.filter((each) => each.port !== 0 && each.protocol === 'tcp' && declaresRoutes(each)),
      toAddress,
    );
    for (const address of new Set([...(this.#addresses.get(service) ?? []), ...own.keys()])) {
      const state = this.#states.get(address) ?? { instances: [], served: new Set() };
      state.instances = [...state.instances.filter(({ name }) => name !== service), ...(own.get(address) ?? [])];
      this.#states.set(address, state);
      this.#changed.add(address);
    }
    if (own.size === 0) this.#addresses.delete(service);
    else this.#addresses.set(service, new Set(own.keys()));
  }

  /** Takes over what the store has recorded, so that every load balancer agrees. */
  adopt(recorded: AddressUsers): void {
    for (const [address] of this.#listShared()) {
      const users = recorded[address];
      if (users !== undefined) this.#admitted.set(address, users);
    }
  }

  /**
   * Returns the instances to reject. An instance whose user is unknown is served, but that counts as its admission only
   * if the store `hasAnswered`.
   */
  decide(findUser: (instance: T) => string | undefined, nowMs: number, hasAnswered: boolean): TakenAddress[] {
    return this.#listShared()
      .flatMap(([address, state]) => {
        const rejected = this.#findRejected(address, state, findUser, nowMs);
        if (hasAnswered) state.served = new Set(state.instances.filter((each) => !rejected.includes(each)).map(toKey));
        const reason = `${address} belongs to ${state.holder?.service}, which another user registered there first`;
        return rejected.map(({ name, id }) => ({ service: name, id, reason }));
      })
      .sort((a, b) => compareCodeUnits(a.service, b.service) || compareCodeUnits(a.id, b.id));
  }

  #findRejected(
    address: string,
    state: AddressState<T>,
    findUser: (each: T) => string | undefined,
    nowMs: number,
  ): T[] {
    const known = state.instances
      .toSorted((a, b) => a.created - b.created || compareCodeUnits(a.name, b.name))
      .flatMap((instance) => {
        const user = findUser(instance);
        return user === undefined ? [] : { instance, user };
      });
    const listUsers = (some: typeof known): string[] => [...new Set(some.map(({ user }) => user))];
    let admitted = this.#admitted.get(address);
    if (admitted === undefined) {
      if (listUsers(known).length < 2) return [];
      const served = known.filter(({ instance }) => state.served.has(toKey(instance)));
      admitted = listUsers(served.length > 0 ? served : known.slice(0, 1));
      this.#admitted.set(address, admitted);
    }
    const own = known.filter(({ user }) => admitted.includes(user));
    const newcomers = known.filter(({ user }) => !admitted.includes(user));
    const live = own.find(({ instance }) => isLive(instance));
    if (live !== undefined) state.holder = { service: live.instance.name };
    else if (state.holder !== undefined) state.holder = { goneMs: nowMs, ...state.holder };
    // A holder that is known only from its record may be restarting. One that was never live here is probably dead.
    else if (known.length > 0)
      state.holder = { service: 'another service', goneMs: own.length === 0 ? nowMs : Number.NEGATIVE_INFINITY };
    if (state.holder !== undefined && nowMs - (state.holder.goneMs ?? nowMs) < ADDRESS_GRACE_MS)
      return newcomers.map(({ instance }) => instance);
    // A holder that is still registered gets the address back when it recovers.
    if (own.length > 0 || newcomers.length === 0) return [];
    this.#admitted.set(address, [...admitted, ...listUsers(newcomers)]);
    return [];
  }

  #listShared(): (readonly [string, AddressState<T>])[] {
    for (const address of this.#changed) this.#classify(address);
    this.#changed.clear();
    this.#previousServices = new Set();
    return [...this.#shared].flatMap((address) => {
      const state = this.#states.get(address);
      return state === undefined ? [] : [[address, state] as const];
    });
  }

  #classify(address: string): void {
    const state = this.#states.get(address);
    if (state === undefined || state.instances.length === 0) {
      for (const collection of [this.#states, this.#admitted, this.#shared]) collection.delete(address);
    } else if (state.instances.length > 1 || this.#admitted.has(address)) {
      this.#shared.add(address);
      const previous = state.instances.filter(({ name }) => this.#previousServices.has(name));
      if (previous.length > 0) state.served = new Set(previous.map(toKey));
    } else {
      this.#shared.delete(address);
      state.served = new Set(state.instances.map(toKey));
    }
  }
}
