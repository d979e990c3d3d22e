/** Entry point of the thread that counts problems. The build bundles it into a single file (packaging/bundle.mjs). */
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { DEFAULT_ROOTS, parseFleetKey } from '../../../model/fleet/records.ts';
import { buildTraffic } from '../../../model/fleet/traffic.ts';
import { listProblems } from '../../../model/problems/list-problems.ts';
import type { ProblemSeverity } from '../../../model/problems/problem.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import { parseReport } from '../../../model/releases/subscribers.ts';
import { keepOpenHalts } from '../../../model/rollouts/ended-halts.ts';
import { summarizeRollouts } from '../../../model/rollouts/progress.ts';
import type { StoreEntry } from '../../../model/store.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { parseTrafficRecord } from '../../../model/traffic/records.ts';

export interface ProblemsJob {
  readonly entries: readonly StoreEntry[];
  /** See `listHaltIds`. */
  readonly openHalts: ReadonlySet<string>;
}

export type SeverityCounts = Record<ProblemSeverity, number>;

export const start = (): typeof countProblems => countProblems;

function countProblems({ entries, openHalts }: ProblemsJob): SeverityCounts {
  const texts = entries.map(({ key, value, leaseId = 0n, createRevision: created }) => ({
    key: byteStringToUtf8(key),
    value: byteStringToUtf8(value),
    lease: String(leaseId),
    created,
  }));
  const subscribers = entries.filter(({ key }) => key.startsWith(SUBSCRIBERS_PREFIX));
  const traffic = texts.filter(({ key }) => key.startsWith(TRAFFIC_PREFIX));
  const problems = listProblems({
    records: texts.flatMap((text) => {
      const record = parseFleetKey(text);
      return record === undefined ? [] : { ...record, created: text.created };
    }),
    roots: DEFAULT_ROOTS,
    traffic: buildTraffic(traffic.flatMap(({ key, value }) => parseTrafficRecord(key, value) ?? [])),
    groups: summarizeRollouts(subscribers).map((group) => keepOpenHalts(group, openHalts)),
    reports: subscribers.flatMap((entry) => parseReport(entry) ?? []),
    wasRead: () => true,
    nowMs: Date.now(),
  });
  const counts = { critical: 0, warning: 0 };
  for (const { severity } of problems) counts[severity]++;
  return counts;
}
