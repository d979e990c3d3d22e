import { expect, it } from 'vitest';
import { parseSummary } from '../../bench/store/go-client.ts';

const OUTPUT = `
Summary:
  Total:\t2.5 secs.
  Requests/sec:\t4000.25

Latency distribution:
  95% in 0.02 secs.
  99% in 0.03125 secs.
  99.9% in 0.05 secs.
`;

it("reads the rate and the p99 from the output of etcd's benchmark tool", () => {
  expect(parseSummary(OUTPUT)).toEqual({ perSecond: 4000.25, p99Ms: 31.25 });
});

it('rejects a run in which requests failed, or that has no summary', () => {
  expect(() => parseSummary(`${OUTPUT}\nError distribution:\n  [7]\ttoo many requests\n`)).toThrow('too many requests');
  expect(() => parseSummary('Usage:')).toThrow('unexpected output');
});
