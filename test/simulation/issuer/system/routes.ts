/** The routed hosts, and whether the Internet reaches them. */
import type { Context, Profile } from './context.ts';
import { now } from './time.ts';

export const DOMAINS = ['example.com', 'apps.example.net'];
export const DNS_DOMAINS = ['apps.example.net'];
/** These share the name of their TXT records. */
export const STEADY_DNS_HOSTS = ['apps.example.net', '*.apps.example.net'];

export interface Route {
  readonly service: string;
  readonly isReachable: boolean;
  readonly isHostile: boolean;
  /** When the route last changed. */
  readonly sinceMs: number;
}

const isIn = (host: string, domains: readonly string[]): boolean =>
  domains.some((domain) => `.${host}`.endsWith(`.${domain}`));

export const usesDns = (host: string, { hasHook }: Profile): boolean => hasHook && isIn(host, DNS_DOMAINS);

export const isOrderable = (host: string, profile: Profile): boolean =>
  usesDns(host, profile) || (!host.includes('*') && isIn(host, DOMAINS));

/** The names of the certificates that are valid for the host. */
export const listNames = (host: string): string[] => [host, host.replace(/^[^.]+/, '*')];

export class Routes {
  readonly #context: Context;
  readonly #routes = new Map<string, Route>();
  readonly #onChange: () => void;

  constructor(context: Context, onChange: () => void) {
    this.#context = context;
    this.#onChange = onChange;
  }

  get all(): ReadonlyMap<string, Route> {
    return this.#routes;
  }

  /** The load balancers answer the challenge whether or not the host is routed. */
  isReachable(host: string): boolean {
    return this.#routes.get(host)?.isReachable ?? true;
  }

  set(host: string, service: string, { isReachable = true, isHostile = false } = {}): void {
    if (!isHostile) this.#context.note('routes', `${host} is ${isReachable ? 'reachable' : 'unreachable'}`);
    this.#routes.set(host, { service, isReachable, isHostile, sinceMs: now() });
    this.#onChange();
  }

  remove(host: string): void {
    if (this.#routes.get(host)?.isHostile === false) this.#context.note('routes', `${host} is removed`);
    this.#routes.delete(host);
    this.#context.events.emit('routeRemoved', host);
    this.#onChange();
  }
}
