/** One client's endpoints for the known members that are not among its configured endpoints. */
import { randomInt } from 'node:crypto';
import type { Endpoint } from './endpoint.ts';
import type { KnownMembers, MemberUrls } from './known-members.ts';

export class LearnedEndpoints {
  readonly #members: KnownMembers;
  readonly #createEndpoint: (url: string, clusterId: bigint) => Endpoint;
  #source: MemberUrls | undefined;
  #endpoints: Endpoint[] = [];
  /** The endpoint in use. It stays in use until it fails, like a configured one. */
  #active: Endpoint | undefined;

  constructor(members: KnownMembers, createEndpoint: (url: string, clusterId: bigint) => Endpoint) {
    this.#members = members;
    this.#createEndpoint = createEndpoint;
  }

  get active(): Endpoint | undefined {
    return this.#active?.isConnected ? this.#active : undefined;
  }

  /** Returns the endpoints in the order in which to try them. */
  list(): readonly Endpoint[] {
    const source = this.#members.current;
    if (source === this.#source) return this.#endpoints;
    const urls = source.urls.filter((url) => !this.#members.isConfigured(url));
    const isSameCluster = source.clusterId === this.#source?.clusterId;
    const kept = this.#endpoints.filter(({ name }) => isSameCluster && urls.includes(name));
    for (const endpoint of this.#endpoints) if (!kept.includes(endpoint)) endpoint.retire();
    // A random order spreads a fleet over the members.
    for (const url of urls) {
      if (!kept.some(({ name }) => name === url))
        kept.splice(randomInt(kept.length + 1), 0, this.#createEndpoint(url, source.clusterId));
    }
    this.#source = source;
    this.#endpoints = kept;
    return kept;
  }

  /** Records which endpoint the client is using, whether it is learned or configured. */
  markActive(endpoint: Endpoint): void {
    const active = this.#endpoints.includes(endpoint) ? endpoint : undefined;
    if (active !== undefined && active !== this.#active)
      this.#members.log.info({ endpoint: active.name }, 'no configured endpoint is reachable; using a learned member');
    this.#active = active;
  }

  markFailed(endpoint: Endpoint): void {
    if (endpoint !== this.#active) return;
    this.#active = undefined;
    if (this.#endpoints.includes(endpoint))
      this.#endpoints = [...this.#endpoints.filter((other) => other !== endpoint), endpoint];
  }

  close(): void {
    for (const endpoint of this.#endpoints) endpoint.close();
  }
}
