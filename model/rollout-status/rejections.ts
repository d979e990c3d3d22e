/** Decides whether a release is to blame for the rejections that its instances report. */
import { OUTAGE_REASON } from '../release-report.ts';
import type { Outcomes } from '../releases/outcomes.ts';
import { type Release, wasEverStable } from '../releases/release.ts';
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

/** The stable releases before `release` that an instance has not got to, oldest first. Any of them may be the bad one. */
export function listSkippedReleases(runs: number, release: number, history: readonly Release[]): number[] {
  const skipped = history.filter(
    ({ number, record }) => runs > 0 && number > runs && number < release && wasEverStable(record),
  );
  return skipped.map(({ number }) => number).reverse();
}

/** `earlier` is the report from before the first release that the instance lacks. A failed release is no excuse. */
export const wasFailing = (earlier: Report | undefined, outcomes: Outcomes): boolean =>
  earlier?.rejection !== undefined && outcomes.get(earlier.rejection.release) !== 'failed';
