/** The records from which problems follow. */
import type { RouteRecords } from '../fleet/listed-routes.ts';
import type { InstanceReport } from '../releases/subscribers.ts';
import type { GroupProgress } from '../rollouts/progress.ts';

export interface ProblemRecords extends RouteRecords {
  /** The layout prefixes under which instances were read, with trailing slashes. */
  readonly roots: readonly string[];
  /** Without the halts and crashes that have ended. */
  readonly groups: readonly GroupProgress[];
  /** What subscribers report about the releases that they run. */
  readonly reports: readonly InstanceReport[];
}
