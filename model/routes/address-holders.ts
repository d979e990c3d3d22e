/**
 * Finds the instances that declare routes to an address which another service holds. If another user has registered
 * that service, such a route would lead past its access rules.
 */
import { compareCodeUnits, groupBy } from '../grouping.ts';
import type { TakenAddress } from '../routing-report.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import { normalizeAddress } from './address-class.ts';
import { declaresRoutes, type RoutedInstance } from './claims.ts';

type StoredInstance = Instance & Pick<RoutedInstance, 'created' | 'held'>;

export interface Contest<T> {
  /** The oldest live instance at the address. */
  readonly holder: T;
  /** A younger instance of another service that declares routes. */
  readonly claimant: T;
}

/** Addresses are reused, so an instance that may be gone holds none. */
const isLive = ({ held, state }: StoredInstance): boolean => !held && state !== 'failing' && state !== 'starting';

const toAddress = ({ ip, port }: StoredInstance): string => formatEndpoint({ ip: normalizeAddress(ip), port });

export class AddressHolders<T extends StoredInstance> {
  /** Keyed by address. */
  readonly #instances = new Map<string, readonly T[]>();
  /** Keyed by service. */
  readonly #addresses = new Map<string, ReadonlySet<string>>();
  /** Keyed by address. Omits the addresses without any. */
  readonly #contests = new Map<string, readonly Contest<T>[]>();

  get contests(): Contest<T>[] {
    return [...this.#contests.values()].flat();
  }

  /** Replaces the instances of a service. Returns whether the contests may have changed. */
  update(service: string, instances: readonly T[]): boolean {
    const own = groupBy(
      instances.filter(({ port, protocol }) => port !== 0 && protocol === 'tcp'),
      toAddress,
    );
    const addresses = new Set(own.keys());
    let isContested = false;
    for (const address of new Set([...(this.#addresses.get(service) ?? []), ...addresses])) {
      const others = this.#instances.get(address)?.filter(({ name }) => name !== service) ?? [];
      const all = [...others, ...(own.get(address) ?? [])];
      const contests = listContests(all);
      isContested ||= contests.length > 0 || this.#contests.has(address);
      if (all.length === 0) this.#instances.delete(address);
      else this.#instances.set(address, all);
      if (contests.length === 0) this.#contests.delete(address);
      else this.#contests.set(address, contests);
    }
    if (addresses.size === 0) this.#addresses.delete(service);
    else this.#addresses.set(service, addresses);
    return isContested;
  }
}

function listContests<T extends StoredInstance>(instances: readonly T[]): Contest<T>[] {
  if (instances.length < 2) return [];
  const [holder] = instances.filter(isLive).sort((a, b) => a.created - b.created || compareCodeUnits(a.name, b.name));
  if (holder === undefined) return [];
  return instances
    .filter((each) => each.name !== holder.name && each.created > holder.created && declaresRoutes(each))
    .map((claimant) => ({ holder, claimant }));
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
