/** Shortens the output of failing checks for display in lists. */
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import type { FailedCheck } from '../../../model/services/failure.ts';
import { parseRefusedPort } from '../../fleet/summaries.ts';
import { t } from '../../text/text.ts';

export function summarizeCheck({ output }: FailedCheck): string {
  const port = parseRefusedPort(output);
  return port === undefined ? output : t('connection refused on port {port}', { port });
}

/** Returns the most common output, or an empty string if no agent has reported any. */
export function summarizeFailures(instances: readonly InstanceStatus[]): string {
  const counts = new Map<string, number>();
  for (const { checks } of instances) {
    if (checks[0] === undefined) continue;
    const summary = summarizeCheck(checks[0]);
    counts.set(summary, (counts.get(summary) ?? 0) + 1);
  }
  return [...counts].sort(([, a], [, b]) => b - a)[0]?.[0] ?? '';
}
