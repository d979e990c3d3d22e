/**
 * Tracks this host's addresses. The preferred address changes when the host loses it, but not when the default route
 * moves to another interface, for example when a VPN connects.
 */
import { isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { type DefaultRoute, readDefaultRoutes } from '../../client/registration/default-routes.ts';
import {
  type HostAddress,
  hostAddresses,
  isRouteForAddress,
  isVirtualInterface,
} from '../../client/registration/host-address.ts';

/** Listing the interfaces is slow on a host with many containers. */
const POLL_MS = 5_000;
/** Lets startup, and a burst of registrations, share one listing. */
const MAX_AGE_MS = 1_000;

export interface NetworkState {
  readonly interfaces: ReturnType<typeof networkInterfaces>;
  readonly routes: readonly DefaultRoute[];
}

const readNetwork = (): NetworkState => ({ interfaces: networkInterfaces(), routes: readDefaultRoutes() });

export class HostNetwork {
  readonly #readNetwork: () => NetworkState;
  readonly #nowMs: () => number;
  #readAtMs = Number.NEGATIVE_INFINITY;
  #addresses: readonly HostAddress[] = [];
  #removedAddresses: readonly string[] = [];
  #changeCount = 0;
  /** Default routes of the first interface that had any. That interface is preferred again after an outage. */
  #preferredRoutes: readonly DefaultRoute[] = [];
  #currentRoutes: readonly DefaultRoute[] = [];

  constructor(read = readNetwork, nowMs = (): number => performance.now()) {
    this.#readNetwork = read;
    this.#nowMs = nowMs;
  }

  /** Returns the host's addresses in order of preference. */
  addresses(): readonly HostAddress[] {
    if (this.#nowMs() - this.#readAtMs < MAX_AGE_MS) return this.#addresses;
    let state: NetworkState;
    try {
      state = this.#readNetwork();
    } catch {
      // Listing interfaces requires a file descriptor, so it can fail.
      return this.#addresses;
    }
    this.#readAtMs = this.#nowMs();
    this.#update(state);
    return this.#addresses;
  }

  /** The preferred address, provided that it was selected by a default route. Any other address is only a fallback. */
  get routedIp(): string | undefined {
    const [best] = this.addresses();
    return this.#currentRoutes.length === 0 ? undefined : best?.ip;
  }

  /** Restores a previous process's {@link routedIp}, if the host still has that address. */
  restoreRoutedIp(ip: string): void {
    const address = this.addresses().find((each) => each.ip === ip);
    if (address === undefined) return;
    this.#preferredRoutes = [{ interface: address.interface, family: isIPv4(ip) ? 4 : 6, metric: 0 }];
    this.#addresses = [address, ...this.#addresses.filter((each) => each !== address)];
    this.#readAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Addresses that the host has lost but that remain listed because there is no replacement. */
  get removedAddresses(): readonly string[] {
    return this.#removedAddresses;
  }

  /** Calls `listener` whenever the addresses change. Returns an unsubscribe function. */
  watch(listener: () => void): () => void {
    this.addresses();
    let seen = this.#changeCount;
    const timer = setInterval(() => {
      this.addresses();
      if (seen === this.#changeCount) return;
      seen = this.#changeCount;
      listener();
    }, POLL_MS).unref();
    return () => clearInterval(timer);
  }

  #update({ interfaces, routes: live }: NetworkState): void {
    const home = this.#preferredRoutes[0]?.interface;
    // IPv4 may come up later than IPv6.
    const homeRoutes = mergeRoutes(this.#preferredRoutes, live, home);
    const routes = [...homeRoutes, ...this.#currentRoutes, ...live];
    const found = hostAddresses(this.#preserveOrder(interfaces), routes);
    const [best, previous] = [found[0], this.#addresses[0]];
    const isRouted = best !== undefined && routes.some((route) => isRouteForAddress(route, best));
    const isGone = ({ ip }: HostAddress): boolean => !found.some((each) => each.ip === ip);
    // Between DHCP leases, the only remaining interface may be a bridge such as docker0, which other hosts cannot
    // reach.
    const lacksAddress = best === undefined || (!isRouted && isVirtualInterface(best.interface));
    if (previous !== undefined && isGone(previous) && lacksAddress) {
      this.#removedAddresses = this.#addresses.filter(isGone).map(({ ip }) => ip);
      return;
    }
    this.#removedAddresses = [];
    this.#currentRoutes = isRouted ? mergeRoutes([], routes, best.interface) : [];
    this.#preferredRoutes = home === undefined ? this.#currentRoutes : homeRoutes;
    if (JSON.stringify(found) !== JSON.stringify(this.#addresses)) this.#changeCount++;
    this.#addresses = found;
  }

  /** Preserves the previous address order, because Linux lists an interface's newest IPv6 address first. */
  #preserveOrder(interfaces: NetworkState['interfaces']): NetworkState['interfaces'] {
    const positions = new Map(this.#addresses.map(({ ip }, at) => [ip, at]));
    const rank = ({ address }: { address: string }): number => positions.get(address) ?? positions.size;
    return Object.fromEntries(
      Object.entries(interfaces).map(([name, list = []]) => [name, list.toSorted((a, b) => rank(a) - rank(b))]),
    );
  }
}

/** Returns at most one route per IP family for the interface, IPv4 first. */
function mergeRoutes(known: readonly DefaultRoute[], live: readonly DefaultRoute[], name?: string): DefaultRoute[] {
  const routes = [...known, ...live].filter((route) => route.interface === name);
  return [4, 6].flatMap((family) => routes.find((route) => route.family === family) ?? []);
}

/** Shared, so that all sources, DNS and the node record agree. */
export const hostNetwork = new HostNetwork();
