import type { CheckContext } from '../../health-checks/definition.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { CheckStateStore } from '../health/monitor.ts';

/** Agent settings and dependencies shared by all service sources. */
export interface SourceContext {
  /** The first segment of every default ID. */
  readonly hostname: string;
  /** Tags that are added to every service. */
  readonly tags: readonly string[];
  /** Returns the default service address, or undefined if this host has no externally reachable address. */
  readonly ownAddress: () => string | undefined;
  /** Context for building a service's `checks` (see health-checks/definition.ts). */
  readonly checks: CheckContext;
  /** For sources that run their own checks. Undefined if there is no state directory. */
  readonly memory?: CheckStateStore | undefined;
  readonly log: Logger;
}
