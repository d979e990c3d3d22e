/**
 * Finds the instances that declare routes to an address which another service with routes holds. If another user has
 * registered that service, such a route would lead past its access rules. A service without routes holds nothing: it
 * has no such rules, and may be an exporter, or an anonymous registration, next to the real owner.
 */
import { compareCodeUnits, groupBy } from '../grouping.ts';
import type { TakenAddress } from '../routing-report.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import { classifyAddress, normalizeAddress } from './address-class.ts';
import { declaresRoutes, type RoutedInstance } from './claims.ts';

type StoredInstance = Instance & Pick<RoutedInstance, 'created' | 'held'>;

export interface Contest<T> {
  readonly holder: T;
  /** An instance of another service at the same address. */
  readonly claimant: T;
}

/** Addresses are reused, so an instance that may be gone holds none. */
const isLive = ({ held, state }: StoredInstance): boolean => !held && state !== 'failing' && state !== 'starting';

function toAddress({ ip, port, node }: StoredInstance): string {
  const endpoint = formatEndpoint({ ip: normalizeAddress(ip), port });
  return node !== undefined && classifyAddress(ip) === 'loopback' ? `${endpoint} on ${node}` : endpoint;
}

const byAge = (a: StoredInstance, b: StoredInstance): number =>
  a.created - b.created || compareCodeUnits(a.name, b.name);

export class AddressHolders<T extends StoredInstance> {
  /** Keyed by address. */
  readonly #instances = new Map<string, readonly T[]>();
  /** Keyed by service. */
  readonly #addresses = new Map<string, ReadonlySet<string>>();
  /**
   * The service that was first at each address. It stays the owner until the address is unused, because a restart makes
   * its instance the younger one.
   */
  readonly #owners: Map<string, string>;
  /** The addresses that have had more than one service since they were last unused. */
  readonly #shared: Set<string>;
  /** Decided only when the result is read, so that the order in which services are loaded does not matter. */
  readonly #undecided = new Set<string>();

  /** `owners` is an earlier value of {@link sharedOwners}. */
  constructor(owners: Readonly<Record<string, string>> = {}) {
    this.#owners = new Map(Object.entries(owners));
    this.#shared = new Set(this.#owners.keys());
  }

  get contests(): Contest<T>[] {
    return Object.entries(this.sharedOwners).flatMap(([address, owner]) => {
      const instances = this.#instances.get(address) ?? [];
      const live = instances.filter(isLive).sort(byAge);
      const holder = live.find(({ name }) => name === owner) ?? live[0];
      if (holder === undefined) return [];
      const claimants = instances.filter(({ name }) => name !== holder.name && name !== owner);
      return claimants.map((claimant) => ({ holder, claimant }));
    });
  }

  /** The owner of each address that has been shared, which is all that a restart needs to remember. */
  get sharedOwners(): Record<string, string> {
    for (const address of this.#undecided) this.#decide(address);
    this.#undecided.clear();
    return Object.fromEntries(
      [...this.#shared].flatMap((address) => {
        const owner = this.#owners.get(address);
        return owner !== undefined && this.#instances.has(address) ? [[address, owner]] : [];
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
      const others = this.#instances.get(address)?.filter(({ name }) => name !== service) ?? [];
      const all = [...others, ...(own.get(address) ?? [])];
      if (all.length === 0) this.#instances.delete(address);
      else this.#instances.set(address, all);
      this.#undecided.add(address);
    }
    if (own.size === 0) this.#addresses.delete(service);
    else this.#addresses.set(service, new Set(own.keys()));
  }

  #decide(address: string): void {
    const instances = this.#instances.get(address) ?? [];
    const [oldest] = instances.toSorted(byAge);
    if (oldest === undefined) {
      this.#owners.delete(address);
      this.#shared.delete(address);
      return;
    }
    const isKnown = this.#shared.has(address) || instances.some(({ name }) => name === this.#owners.get(address));
    if (!isKnown) this.#owners.set(address, oldest.name);
    if (instances.some(({ name }) => name !== this.#owners.get(address))) this.#shared.add(address);
  }
}

/** `findUser` returns undefined if the store has not recorded a user, in which case the routes are served. */
export function listTakenAddresses<T extends StoredInstance>(
  contests: readonly Contest<T>[],
  findUser: (instance: T) => string | undefined,
): TakenAddress[] {
  return contests
    .flatMap(({ holder, claimant }) => {
      const [first, second] = [findUser(holder), findUser(claimant)];
      if (first === undefined || second === undefined || first === second) return [];
      const reason = `${toAddress(claimant)} belongs to ${holder.name}, which another user registered there first`;
      return { service: claimant.name, id: claimant.id, reason };
    })
    .sort((a, b) => compareCodeUnits(a.service, b.service) || compareCodeUnits(a.id, b.id));
}
