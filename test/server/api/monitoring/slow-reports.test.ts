import { describe, expect, it } from 'vitest';
import { SLOW_REPORTS_PER_SECOND_MAX, SlowCallReporter } from '../../../../server/api/monitoring/slow-reports.ts';

describe('SlowCallReporter', () => {
  it('limits reports per second and includes the dropped count in the next report', () => {
    let nowMs = 0;
    const reports: object[] = [];
    const slow = new SlowCallReporter<{ i: number }>(
      (report) => reports.push(report),
      () => nowMs,
    );
    for (let i = 0; i < SLOW_REPORTS_PER_SECOND_MAX + 2; i++) slow.add({ i });
    expect(reports).toHaveLength(SLOW_REPORTS_PER_SECOND_MAX);
    expect(reports.at(-1)).toEqual({ i: SLOW_REPORTS_PER_SECOND_MAX - 1 });
    nowMs = 999;
    slow.add({ i: 100 });
    expect(reports).toHaveLength(SLOW_REPORTS_PER_SECOND_MAX);
    nowMs = 1000;
    slow.add({ i: 101 });
    slow.add({ i: 102 });
    expect(reports.slice(-2)).toEqual([{ i: 101, leftOut: 3 }, { i: 102 }]);
  });
});
