import type { HostCheck } from '../../model/services/instance.ts';
import type { AgentService } from './service.ts';

export type LifeSubject = Pick<AgentService, 'name' | 'id' | 'ip' | 'port'>;

/** What a source that runs or watches processes knows about their starts and ends. Times are Unix milliseconds. */
export type LifeEvent =
  | { readonly kind: 'started'; readonly atMs: number }
  /** `subject` names what has crashed, such as `container web-1`. */
  | { readonly kind: 'crashed'; readonly atMs: number; readonly subject: string; readonly reason: string }
  /** An operator has stopped or removed what had crashed. */
  | { readonly kind: 'dismissed' };

/** Receives the services that a source discovers. */
export interface Sink {
  /**
   * Replaces all services in the group; an empty list removes the group. `group` is unique across sources. `complete:
   * false` means that part of the group could not be read, so keys left by a previous run are kept until it can be.
   */
  set(group: string, services: readonly AgentService[], complete?: boolean): void;
  /** Replaces the host-level checks, which apply to services from all sources. */
  setHostChecks(checks: readonly HostCheck[]): void;
  /** Undefined if crashes are not recorded. */
  readonly note?: ((service: LifeSubject, event: LifeEvent) => void) | undefined;
  /** Called once, after the source has reported everything that existed at startup. */
  ready(): void;
}
