/** Periodically re-resolves registered hostnames. Services with the same hostname share lookups. */

import { withTimeout } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { AgentService } from '../service/service.ts';
import {
  chooseAddress,
  type HostnameLookup,
  LOOKUP_WAIT_MS,
  lookupAll,
  withResolvedAddress,
} from './resolve-hostname.ts';

export const REFRESH_MS = 30_000;
export const RETRY_MS = 5_000;

interface HostnameResolution {
  readonly sinceMs: number;
  users: number;
  ip?: string | undefined;
  /** Set until the first lookup completes or times out. */
  pending?: Promise<void> | undefined;
  isFailing?: boolean;
  timer?: NodeJS.Timeout;
}

export interface HostnameResolverDeps {
  readonly ownAddress: () => string | undefined;
  readonly log: Logger;
  /** Called when the first lookup completes and whenever the address changes. */
  readonly onChange: (name: string) => void;
  readonly lookup?: HostnameLookup;
}

export class HostnameResolver {
  readonly #deps: HostnameResolverDeps;
  readonly #resolutions = new Map<string, HostnameResolution>();

  constructor(deps: HostnameResolverDeps) {
    this.#deps = deps;
  }

  add({ consul }: AgentService): void {
    const name = consul?.hostname;
    if (name === undefined) return;
    const resolution = this.#resolutions.get(name) ?? { sinceMs: Date.now(), users: 0 };
    this.#resolutions.set(name, resolution);
    if (++resolution.users > 1) return;
    resolution.pending = withTimeout(this.#refresh(name, resolution), LOOKUP_WAIT_MS).then(() => {
      resolution.pending = undefined;
      if (this.#resolutions.get(name) === resolution) this.#deps.onChange(name);
    });
  }

  delete({ consul }: AgentService): void {
    const name = consul?.hostname ?? '';
    const resolution = this.#resolutions.get(name);
    if (resolution === undefined || --resolution.users > 0) return;
    clearTimeout(resolution.timer);
    this.#resolutions.delete(name);
  }

  /** Returns a promise while the first lookup for this service is in progress. */
  pending({ consul }: AgentService): Promise<void> | undefined {
    return this.#resolutions.get(consul?.hostname ?? '')?.pending;
  }

  apply(service: AgentService): AgentService {
    const { ip, sinceMs } = this.#resolutions.get(service.consul?.hostname ?? '') ?? {};
    return withResolvedAddress(service, ip, sinceMs);
  }

  close(): void {
    for (const { timer } of this.#resolutions.values()) clearTimeout(timer);
    this.#resolutions.clear();
  }

  async #refresh(name: string, resolution: HostnameResolution): Promise<void> {
    const { ownAddress, log, onChange, lookup = lookupAll } = this.#deps;
    const ip = chooseAddress(await lookup(name), ownAddress(), resolution.ip);
    if (this.#resolutions.get(name) !== resolution) return;
    resolution.timer = setTimeout(() => void this.#refresh(name, resolution), ip === undefined ? RETRY_MS : REFRESH_MS);
    if (ip === undefined && !resolution.isFailing) {
      log.warn({ name, lastAddress: resolution.ip }, 'cannot resolve the host name of a service; retrying');
    }
    resolution.isFailing = ip === undefined;
    // Keep the last known address, because a DNS outage must not empty the upstream lists.
    if (ip === undefined || ip === resolution.ip) return;
    resolution.ip = ip;
    onChange(name);
  }
}
