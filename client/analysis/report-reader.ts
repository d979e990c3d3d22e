/** Turns the load balancers' running totals into one sample per second. */
import type { AnalysisSample } from '../../model/traffic/analysis.ts';
import type { AnalysisReport } from '../../model/traffic/analysis-records.ts';
import { sumTallies, type Tally } from '../../model/traffic/judge.ts';

/** A load balancer with thousands of routes reports only every ten seconds. */
const SILENT_SAMPLES_MAX = 12;

export interface StoredReport extends AnalysisReport {
  readonly key: string;
  readonly revision: number;
}

const subtract = (now: Tally, before: Tally | undefined): Tally => ({
  requests: now.requests - (before?.requests ?? 0),
  failures: now.failures - (before?.failures ?? 0),
});

export class ReportReader {
  /** By key. */
  #known = new Map<string, StoredReport & { readonly age: number }>();

  /** Returns undefined if no load balancer has reported recently. */
  read(reports: readonly StoredReport[]): AnalysisSample | undefined {
    const previous = this.#known;
    const all = reports.map((report) => {
      const known = previous.get(report.key);
      const before = known?.epoch === report.epoch ? known.evidence : undefined;
      const [own, others] = [
        subtract(report.evidence.own, before?.own),
        subtract(report.evidence.others, before?.others),
      ];
      return { ...report, own, others, age: known?.revision === report.revision ? known.age + 1 : 0 };
    });
    this.#known = new Map(all.map((report) => [report.key, report]));
    const live = all.filter(({ age }) => age < SILENT_SAMPLES_MAX);
    const [worst] = live.toSorted((a, b) => b.evidence.own.failures - a.evidence.own.failures);
    if (worst === undefined) return undefined;
    const add = (field: 'own' | 'others' | 'recent' | 'latest'): Tally => sumTallies(live.map((each) => each[field]));
    const sum = (field: 'ownOpen' | 'othersOpen' | 'rate'): number =>
      live.reduce((total, each) => total + each[field], 0);
    const max = (field: 'baseline' | 'canaries' | 'fullShare'): number => Math.max(...live.map((each) => each[field]));
    return {
      evidence: { own: add('own'), others: add('others') },
      cause: worst.cause,
      ownOpen: sum('ownOpen'),
      othersOpen: sum('othersOpen'),
      recent: add('recent'),
      latest: add('latest'),
      rate: sum('rate'),
      baseline: max('baseline'),
      canaries: max('canaries'),
      fullShare: max('fullShare'),
    };
  }
}
