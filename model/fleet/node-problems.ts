/** The problems of a node's running processes. */
import type { ReportedProblem } from './node-record.ts';
import type { NodeStatus } from './node-status.ts';

export function findNodeProblems({ processes }: NodeStatus): ReportedProblem[] {
  return processes.flatMap(({ state, problems = [] }) => (state === 'alive' ? problems : []));
}
