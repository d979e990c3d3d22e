/** Describes a finding in words. */
import { measureRate, type Tally } from './judge.ts';
import type { FailureKind, Finding } from './records.ts';

const CAUSES: Readonly<Record<FailureKind, string>> = {
  status: '5xx responses',
  connection: 'failed connections',
  response: 'dropped or timed-out responses',
};

function formatShare(tally: Tally): string {
  const percent = 100 * measureRate(tally);
  return `${percent >= 10 || percent === 0 ? Math.round(percent) : percent.toFixed(1)}%`;
}

/** The counts are those from when the finding began. */
export function describeFinding({ instance, endpoints, cause, evidence }: Omit<Finding, 'node'>): string {
  const subject = instance === undefined ? endpoints.join(', ') : `${instance} at ${endpoints.join()}`;
  if (evidence === undefined)
    return `the proxy cannot connect to ${instance === undefined ? `any instance (${subject})` : subject}`;
  const { own, others } = evidence;
  const counts = `${own.failures} of ${own.requests}, mostly ${Object.hasOwn(CAUSES, cause) ? CAUSES[cause] : cause}`;
  if (instance === undefined) return `${formatShare(own)} of the requests failed (${counts})`;
  return `${subject} failed ${formatShare(own)} of its requests (${counts}), while the other instances failed ${formatShare(others)}`;
}
