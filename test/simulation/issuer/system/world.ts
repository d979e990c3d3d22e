/** The renderers, their election, and everything around them. */
import { Authority } from './authority.ts';
import type { Context } from './context.ts';
import { Gateway } from './gateway.ts';
import { Renderer, type Surroundings } from './renderer.ts';
import { Routes } from './routes.ts';
import { Store } from './store.ts';
import { now, SECOND_MS } from './time.ts';
import { Zone } from './zone.ts';

/** As in `IssuerCandidate`. */
const LEASE_MS = 10 * SECOND_MS;
const SETTLE_MS = 10 * SECOND_MS;

export class World implements Surroundings {
  readonly context: Context;
  readonly store: Store;
  readonly gateway: Gateway;
  readonly routes: Routes;
  readonly zone: Zone;
  readonly renderers: readonly Renderer[];
  /** These renderers believe that they are elected, whatever the others think. */
  readonly usurpers = new Set<Renderer>();
  authority: Authority;
  /** When each member's lease expires, oldest member first. */
  readonly #members = new Map<Renderer, number>();

  constructor(context: Context) {
    this.context = context;
    this.store = new Store(context);
    this.gateway = new Gateway(context);
    this.routes = new Routes(context, () => {
      for (const renderer of this.renderers) renderer.updateHosts();
    });
    this.zone = new Zone(context);
    this.authority = this.createAuthority();
    this.renderers = Array.from({ length: context.profile.renderers }, (_, index) => new Renderer(`lb${index}`, this));
  }

  createAuthority(): Authority {
    return new Authority(this.context, this.zone, (host) => this.routes.isReachable(host));
  }

  findRenderer(node: string): Renderer | undefined {
    return this.renderers.find((renderer) => renderer.node === node);
  }

  listUnready(): string[] {
    return [...this.#members].filter(([, expiresMs]) => Number.isFinite(expiresMs)).map(([{ node }]) => node);
  }

  review(): void {
    for (const delayMs of [0, LEASE_MS, LEASE_MS + SETTLE_MS]) this.context.schedule(delayMs, () => this.#elect());
  }

  resign(renderer: Renderer): void {
    if (this.#members.size < 2 || [...this.#members.keys()][0] !== renderer) return;
    this.#members.delete(renderer);
    this.review();
  }

  /** A renderer that is cut off learns nothing, so it stays in office after another one has been elected. */
  #elect(): void {
    const connected = this.renderers.filter(({ faults, listedMs }) => now() >= Math.max(faults.cut, listedMs));
    for (const [member, expiresMs] of this.#members)
      if (expiresMs <= now()) this.#members.delete(member);
      else this.#members.set(member, Math.min(expiresMs, now() + LEASE_MS));
    for (const renderer of connected) this.#members.set(renderer, Number.POSITIVE_INFINITY);
    const [oldest] = this.#members.keys();
    for (const renderer of connected)
      renderer.setElected(
        (renderer === oldest || this.usurpers.has(renderer)) && now() >= renderer.listedMs + SETTLE_MS,
      );
  }
}
