/** Decides which of the load balancers' findings count against an instance. instance.ts decides whether they halt a rollout. */
import { describeOwnFailures } from '../traffic/finding-text.ts';
import type { Finding } from '../traffic/records.ts';

/**
 * Returns a phrase that follows the instance name in a message. `findings` are those of the instance's service.
 *
 * A failing route usually points to a shared dependency, so it counts only against an instance that has no other to be
 * compared with.
 */
export function findBlame(findings: readonly Finding[], id: string, isAlone: boolean): string | undefined {
  const finding = findings.find(
    ({ instance, endpoints, isSticky }) =>
      !isSticky && (instance === undefined ? isAlone && endpoints.length === 1 : instance === id),
  );
  return finding && describeOwnFailures(finding);
}
