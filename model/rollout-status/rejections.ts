/** Decides whether a release is to blame for the rejections that its instances report. */
import { OUTAGE_REASON } from '../release-report.ts';
import type { Outcomes } from '../releases/outcomes.ts';
import type { Subscriber } from '../releases/subscribers.ts';

type Report = Pick<Subscriber, 'name' | 'runs' | 'rejection'>;

function listRejecters(release: number, reports: readonly Report[]): Report[] {
  return reports.filter(({ rejection }) => rejection?.release === release && !rejection.why.includes(OUTAGE_REASON));
}

export const listCanaryRejecters = (release: number, reports: readonly Report[]): string[] =>
  listRejecters(release, reports).map(({ name }) => name);

/**
 * An instance that has run the release rejects something newer, such as drift. One that runs nothing may have crashed
 * or started long after the release, so it counts only if no other explanation is in sight.
 */
export function listStableRejecters(release: number, reports: readonly Report[], hasDrift: boolean): string[] {
  const isUnproven = !hasDrift && reports.every(({ runs }) => runs < release);
  return listRejecters(release, reports)
    .filter(({ runs }) => (runs === 0 ? isUnproven : runs < release))
    .map(({ name }) => name);
}

/** `earlier` are the reports from before the release. Rejecting a failed release does not excuse the next one. */
export function hasNewRejecter(names: readonly string[], earlier: readonly Report[], outcomes: Outcomes): boolean {
  const broken = earlier.filter(({ rejection }) => rejection && outcomes.get(rejection.release) !== 'failed');
  return new Set(names).difference(new Set(broken.map(({ name }) => name))).size > 0;
}
