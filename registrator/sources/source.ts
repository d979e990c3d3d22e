/**
 * The contract between the agent and its sources of services. A source turns what it finds (containers, files, a
 * command, requests) into services and passes them to its sink. Checks, maintenance, draining and the store are the
 * agent's job.
 */

import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import type { SourceContext } from '../definitions/source-context.ts';
import type { Sink } from '../service/sink.ts';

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
