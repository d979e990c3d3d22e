/** Describes a finding in words. */
import { measureRate, type Tally } from './judge.ts';
import type { FailureKind, Finding } from './records.ts';

const CAUSES: Readonly<Record<FailureKind, string>> = {
  status: '5xx responses',
  connection: 'failed connections',
  response: 'dropped or timed-out responses',
};

export function formatShare(tally: Tally): string {
  const percent = 100 * measureRate(tally);
  return `${percent >= 10 || percent === 0 ? Math.round(percent) : percent.toFixed(1)}%`;
}

export const formatCounts = ({ failures, requests }: Tally, cause: FailureKind): string =>
  `${failures} of ${requests}, mostly ${Object.hasOwn(CAUSES, cause) ? CAUSES[cause] : 'other failures'}`;

/** The counts are those from when the finding began. */
export function describeFinding({ instance, endpoints, cause, evidence }: Omit<Finding, 'node'>): string {
  const subject = instance === undefined ? endpoints.join(', ') : `${instance} at ${endpoints.join()}`;
  if (evidence === undefined)
    return `the proxy cannot connect to ${instance === undefined ? `any instance (${subject})` : subject}`;
  const { own, others } = evidence;
  const counts = formatCounts(own, cause);
  if (instance === undefined) return `${formatShare(own)} of the requests failed (${counts})`;
  return `${subject} failed ${formatShare(own)} of its requests (${counts}), while the other instances failed ${formatShare(others)}`;
}

/** A phrase that follows the instance name. Other teams may read it, so it names neither the route nor an address. */
export function describeOwnFailures({
  node,
  instance,
  cause,
  evidence,
}: Pick<Finding, 'node' | 'instance' | 'cause' | 'evidence'>): string {
  if (evidence === undefined) return `was unreachable from the load balancer ${node}`;
  const { own, others } = evidence;
  const comparison = instance === undefined ? '' : `; the other instances failed ${formatShare(others)}`;
  return `failed ${formatShare(own)} of its requests (${formatCounts(own, cause)}${comparison})`;
}
