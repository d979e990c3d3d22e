/**
 * The contract between the agent and its sources of services. A source turns what it finds (containers, files, a
 * command, requests) into services and passes them to its sink. Checks, maintenance, draining and the store are the
 * agent's job.
 */

import type { Logger } from '../lib/host/log.ts';
import type { ReportedProblem } from '../model/fleet/node-record.ts';
import type { HostCheck } from '../model/services/instance.ts';
import type { CheckContext } from './health/definition.ts';
import type { CheckMemory } from './health/monitor.ts';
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

/** The agent's settings and parts that apply to the services of every source. */
export interface SourceContext {
  /** The first part of every default id. */
  readonly hostname: string;
  /** Tags that are added to every service. */
  readonly tags: readonly string[];
  /** Returns the address of services that define none; undefined if this host has no address that others can reach. */
  readonly ownAddress: () => string | undefined;
  /** For `makeCheck` in health/definition.ts, which creates the `checks` of a service. */
  readonly checks: CheckContext;
  /** For a source that runs checks itself. Undefined without a state directory. */
  readonly memory?: CheckMemory | undefined;
  readonly log: Logger;
}

/** Reports services to its sink until it is closed. */
export interface Source {
  readonly name: string;
  start(sink: Sink, context: SourceContext): void;
  /** Why some of its definitions are not registered. */
  readonly errors?: readonly string[];
  /** Shown by `rosterctl failing`. Read every second. */
  readonly problems?: readonly ReportedProblem[];
  /** Called when the host's addresses have changed. */
  readdress?(): void;
  /** Reads all definitions again. */
  reload?(): Promise<void>;
  close(): Promise<void>;
}
