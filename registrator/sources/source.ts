/**
 * The contract between the agent and its service sources. A source converts what it discovers (containers, files, a
 * command, API requests) into services and passes them to its sink. The agent handles checks, maintenance, draining and
 * writing to the store.
 */

import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import type { SourceContext } from '../definitions/source-context.ts';
import type { Sink } from '../service/sink.ts';

/** Reports services to its sink until it is closed. */
export interface Source {
  readonly name: string;
  start(sink: Sink, context: SourceContext): void;
  /** Errors that prevent some of the source's definitions from being registered. */
  readonly errors?: readonly string[];
  /** Shown by `rosterctl failing`. Polled every second. */
  readonly problems?: readonly ReportedProblem[];
  /** Called when the host's addresses have changed. */
  readdress?(): void;
  /** Reloads all definitions. */
  reload?(): Promise<void>;
  close(): Promise<void>;
}
