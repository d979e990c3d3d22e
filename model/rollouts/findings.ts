/** Decides which of the load balancers' findings count against an instance. instance.ts decides whether they halt a rollout. */
import { describeOwnFailures } from '../traffic/finding-text.ts';
import { measureRate } from '../traffic/judge.ts';
import type { Finding } from '../traffic/records.ts';

export interface Blame {
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
  /** The share of its requests that the instance fails. */
  readonly failureRate: number;
}

/**
 * Returns the worst of the findings, which are those of the instance's service.
 *
 * A failing route usually points to a shared dependency, so it counts only against an instance that has no other to be
 * compared with.
 */
export function findBlame(findings: readonly Finding[], id: string, isAlone: boolean): Blame | undefined {
  const applies = ({ instance, endpoints, isSticky }: Finding): boolean =>
    !isSticky && (instance === undefined ? isAlone && endpoints.length === 1 : instance === id);
  return findings
    .filter(applies)
    .map((each) => ({
      reason: describeOwnFailures(each),
      failureRate: each.evidence ? measureRate(each.evidence.own) : 1,
    }))
    .sort((a, b) => b.failureRate - a.failureRate)[0];
}
