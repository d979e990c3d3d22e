/** The routed hosts, and whether the Internet reaches them. */
import type { Context } from './context.ts';
import { now } from './time.ts';

export const DOMAINS = ['example.com', 'apps.example.net'];

export interface Route {
  readonly service: string;
  readonly isReachable: boolean;
  readonly isHostile: boolean;
  /** When the route last changed. */
  readonly sinceMs: number;
}

export const isInDomains = (host: string): boolean =>
  !host.includes('*') && DOMAINS.some((domain) => `.${host}`.endsWith(`.${domain}`));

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
