import type { HostCheck } from '../../model/services/instance.ts';
import type { Service } from './service.ts';

/** Receives the services of a source. */
export interface Sink {
  /**
   * Replaces all services of the group; an empty list removes the group. `group` is unique among all sources. With
   * `complete: false` a part of the group could not be read, and keys of a previous run are not removed until it can
   * be.
   */
  set(group: string, services: readonly Service[], complete?: boolean): void;
  /** Replaces the checks of the host itself, which count for the services of all sources. */
  checkHost(checks: readonly HostCheck[]): void;
  /** Called once, when the source has reported everything that exists at its start. */
  ready(): void;
}
