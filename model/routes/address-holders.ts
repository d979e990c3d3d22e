/**
 * Keeps a user's routes away from an address that another user's routes already lead to, because they would lead past
 * that user's access rules. Roster cannot tell who really listens there, so the rule only keeps out a newcomer that
 * a renderer sees arriving next to a live instance. It never rejects a user who has been admitted to the address, and it
 * never judges by age, which every restart changes.
 *
 * An instance without routes holds nothing. It has no such rules, and may be an exporter next to the real owner.
 */
import { compareCodeUnits, groupBy } from '../grouping.ts';
import type { TakenAddress } from '../routing-report.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import { classifyAddress, normalizeAddress } from './address-class.ts';
import { declaresRoutes } from './claims.ts';

/** How long an address is remembered after its holder was last live, so that a restart changes nothing. */
export const ADDRESS_GRACE_MS = 60_000;
/** Each deploy to a fixed port adds one. */
const REMEMBERED_INSTANCES_MAX = 16;

/** The users admitted to each address at which several users have met. */
export type AddressUsers = Readonly<Record<string, readonly string[]>>;

interface AddressState<T> {
  instances: readonly T[];
  /** The latest instances that this renderer has served here. */
  served: readonly string[];
  /** The latest instances of admitted users, each with its user. They stay admitted if their agent's user changes. */
  own: readonly string[];
  /** Since when the only user here has been an admitted one. */
  aloneSinceMs?: number | undefined;
  /** The service that was last live here for an admitted user, and since when it no longer is. */
  holder?: { readonly service: string; readonly goneMs?: number };
}

/** Addresses are reused, so an instance that does not answer holds none. A held instance still gets requests. */
const isLive = ({ state }: Instance): boolean => state !== 'failing' && state !== 'starting';

const toKey = ({ name, id }: Instance): string => `${name}/${id}`;

function toAddress({ ip, port, node }: Instance): string {
  const endpoint = formatEndpoint({ ip: normalizeAddress(ip), port });
  return node !== undefined && classifyAddress(ip) === 'loopback' ? `${endpoint} on ${node}` : endpoint;
}

const remember = (known: readonly string[], keys: readonly string[]): string[] =>
  [...known.filter((key) => !keys.includes(key)), ...keys].slice(-REMEMBERED_INSTANCES_MAX);

function noteServed(state: AddressState<Instance>, instances: readonly Instance[]): void {
  state.served = remember(state.served, instances.filter(isLive).map(toKey));
}

export class AddressHolders<T extends Instance> {
  readonly #states = new Map<string, AddressState<T>>();
  /** Keyed by service. */
  readonly #addresses = new Map<string, ReadonlySet<string>>();
  readonly #admitted: Map<string, readonly string[]>;
  /** The addresses that need {@link decide}. */
  readonly #shared = new Set<string>();
  /** Examined only when a result is read, so that the order in which services are loaded does not matter. */
  readonly #changed = new Set<string>();
  /** Since when each address has had no instance, oldest first. */
  readonly #unused = new Map<string, number>();
  /** The addresses that had a record when the store was last read. */
  #recorded: ReadonlySet<string> = new Set();
  readonly #now: () => number;

  /** `now` is a clock in milliseconds, and `admitted` is what an earlier run has saved. */
  constructor(now: () => number, admitted: AddressUsers = {}) {
    this.#now = now;
    this.#admitted = new Map(Object.entries(admitted));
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
      const state = this.#states.get(address) ?? { instances: [], served: [], own: [] };
      state.instances = [...state.instances.filter(({ name }) => name !== service), ...(own.get(address) ?? [])];
      this.#states.set(address, state);
      this.#changed.add(address);
    }
    if (own.size === 0) this.#addresses.delete(service);
    else this.#addresses.set(service, new Set(own.keys()));
  }

  /** Takes over what the store has recorded, so that every load balancer agrees. */
  adopt(recorded: AddressUsers): void {
    const previous = this.#recorded;
    this.#recorded = new Set(Object.keys(recorded));
    for (const address of previous.symmetricDifference(this.#recorded)) this.#changed.add(address);
    for (const [address, users] of Object.entries(recorded))
      if (this.#states.has(address)) this.#admitted.set(address, users);
  }

  /**
   * Returns the instances to reject. An instance whose user is unknown is served, but that counts as its admission only
   * if the store `hasAnswered`.
   */
  decide(findUser: (instance: T) => string | undefined, hasAnswered: boolean): TakenAddress[] {
    return this.#listShared()
      .flatMap(([address, state]) => {
        const rejected = this.#findRejected(address, state, findUser);
        if (hasAnswered)
          noteServed(
            state,
            state.instances.filter((each) => !rejected.includes(each)),
          );
        const reason = `${address} belongs to ${state.holder?.service}, which another user registered there first`;
        return rejected.map(({ name, id }) => ({ service: name, id, reason }));
      })
      .sort((a, b) => compareCodeUnits(a.service, b.service) || compareCodeUnits(a.id, b.id));
  }

  #findRejected(address: string, state: AddressState<T>, findUser: (each: T) => string | undefined): T[] {
    const nowMs = this.#now();
    const known = state.instances.flatMap((instance) => {
      const user = findUser(instance);
      return user === undefined ? [] : { instance, user };
    });
    const listUsers = (some: typeof known): string[] => [...new Set(some.map(({ user }) => user))].sort();
    const recorded = this.#admitted.get(address);
    if (recorded === undefined && listUsers(known).length < 2) return [];
    const served = known.filter(({ instance }) => state.served.includes(toKey(instance)));
    const admitted = recorded ?? listUsers(served.some(({ instance }) => isLive(instance)) ? served : known);
    const hadAdmittedUser = (each: T) => admitted.some((user) => state.own.includes(`${toKey(each)} ${user}`));
    const own = known.filter(({ user, instance }) => admitted.includes(user) || hadAdmittedUser(instance));
    const newcomers = known.filter(({ user }) => !listUsers(own).includes(user));
    const admit = (some: typeof known) => this.#admitted.set(address, [...new Set([...admitted, ...listUsers(some)])]);
    admit(own);
    state.own = remember(
      state.own,
      own.map(({ instance, user }) => `${toKey(instance)} ${user}`),
    );
    const isAlone = newcomers.length === 0 && listUsers(own).length === 1;
    state.aloneSinceMs = isAlone ? (state.aloneSinceMs ?? nowMs) : undefined;
    if (nowMs - (state.aloneSinceMs ?? nowMs) >= ADDRESS_GRACE_MS) {
      this.#admitted.delete(address);
      this.#changed.add(address);
      return [];
    }
    const live = own.find(({ instance }) => isLive(instance));
    if (live !== undefined) state.holder = { service: live.instance.name };
    else if (state.holder !== undefined) state.holder = { goneMs: nowMs, ...state.holder };
    // A holder that is known only from its record may be restarting. One that was never live here is probably dead.
    else if (known.length > 0)
      state.holder = { service: 'another service', goneMs: own.length === 0 ? nowMs : Number.NEGATIVE_INFINITY };
    if (state.holder !== undefined && nowMs - (state.holder.goneMs ?? nowMs) < ADDRESS_GRACE_MS)
      return newcomers.map(({ instance }) => instance);
    // A holder that is still registered gets the address back when it recovers.
    if (own.length === 0) admit(newcomers);
    return [];
  }

  #listShared(): (readonly [string, AddressState<T>])[] {
    for (const address of this.#changed) this.#classify(address);
    this.#changed.clear();
    for (const [address, sinceMs] of this.#unused) {
      if (this.#now() - sinceMs < ADDRESS_GRACE_MS) break;
      for (const collection of [this.#states, this.#admitted, this.#shared, this.#unused]) collection.delete(address);
    }
    return [...this.#shared].flatMap((address) => {
      const state = this.#states.get(address);
      return state === undefined ? [] : [[address, state] as const];
    });
  }

  #classify(address: string): void {
    const state = this.#states.get(address);
    if (state === undefined) return;
    if (state.instances.length > 0) this.#unused.delete(address);
    else if (!this.#unused.has(address)) this.#unused.set(address, this.#now());
    if (state.instances.length > 1 || this.#admitted.has(address) || this.#recorded.has(address))
      this.#shared.add(address);
    else {
      this.#shared.delete(address);
      noteServed(state, state.instances);
    }
  }
}
