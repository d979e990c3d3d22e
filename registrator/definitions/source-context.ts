import type { CheckContext } from '../../health-checks/definition.ts';
import type { Logger } from '../../lib/host/log.ts';
import type { CheckMemory } from '../health/monitor.ts';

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
