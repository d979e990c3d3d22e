/**
 * The report of a renderer that was not asked to publish. Others can read it, so it quotes no command, no output and no
 * value. Text is therefore selected for it, and never merely filtered.
 */
import { OUTAGE_REASON } from '../../model/release-report.ts';
import type { RoutingReport } from '../../model/routing-report.ts';
import type { Failure } from '../events.ts';
import { type ReloadAction, describeAction } from '../reload/reload-action.ts';

export const SEE_LOG = "see the renderer's log";

/** How a command or a request ended. It precedes any output. */
const OUTCOME = /: ((?:exit )?status \d{1,3}|killed by SIG[A-Z\d]{1,8}|timed out after [\d.]{1,20} s)(?:[:;]|$)/;

/** What became of the files after a failed reload; see set-status.ts. `rosterctl` tells a rejection from it. */
const FILE_OUTCOMES = [`; ${OUTAGE_REASON}`, '; rolled back to the previous files'];
const PROBE_FAILURE = 'the post-reload probe failed';

export function summarizeFailure({ stage, message, summary }: Failure): Failure {
  // These messages consist of paths and counts.
  if (stage === 'guard' || stage === 'write') return { stage, message };
  const known = stage === 'render' ? summary : OUTCOME.exec(message)?.[1];
  if (stage !== 'reload') return { stage, message: `${known ?? 'failed'}; ${SEE_LOG}` };
  const parts = [message.startsWith(PROBE_FAILURE) && PROBE_FAILURE, known].filter(Boolean);
  const files = FILE_OUTCOMES.find((outcome) => message.endsWith(outcome)) ?? '';
  return { stage, message: `${parts.join(': ') || 'failed'}; ${SEE_LOG}${files}` };
}

/** A command or a URL can contain a credential. */
export function summarizeAction(action: ReloadAction): string {
  if (action.kind === 'command') return 'reload_cmd';
  if (action.kind === 'child') return 'exec_cmd';
  return action.kind === 'http' ? 'reload_url' : describeAction(action);
}

/** The proxy's complaints quote the include files. */
export function summarizeRouting(routing: RoutingReport): RoutingReport {
  return {
    ...routing,
    refused: routing.refused.map(({ route }) => ({ route, reason: `its options cannot be applied; ${SEE_LOG}` })),
    includeProblems: routing.includeProblems && [`an include file is not in use as it is; ${SEE_LOG}`],
  };
}
