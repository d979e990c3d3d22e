import { describe, expect, it } from 'vitest';
import { formatReport, type ProxyRounds } from '../../bench/routes/report.ts';
import type { ProxyMetrics, RoutingProxyName, RoutingResult } from '../../bench/routes/trial.ts';
import { parseWrkReport } from '../../bench/routes/wrk.ts';

const METRICS: ProxyMetrics = { perSecond: 9000, cpuUs: 100, newRouteMs: 900, checkMs: 200, reloadMs: 300 };
const TIMEOUT: RoutingResult = { metrics: {}, failures: [{ kind: 'timeout', message: 'waited 60 s' }] };

const succeed = (metrics: ProxyMetrics = {}): RoutingResult => ({ metrics: { ...METRICS, ...metrics }, failures: [] });

function buildSeries(proxy: RoutingProxyName, hosts: number, ...rounds: RoutingResult[]): ProxyRounds {
  return { proxy, version: '1.2.3', hosts, rounds };
}

/** Returns the first row, compared with 10 hosts of the same proxy and with a Traefik that takes 1 s. */
function formatCells(proxy: RoutingProxyName, ...rounds: RoutingResult[]): string[] {
  const report = formatReport([
    buildSeries(proxy, 4000, ...rounds),
    buildSeries(proxy, 10, succeed()),
    buildSeries('traefik', 10, succeed({ newRouteMs: 50 })),
    buildSeries('traefik', 4000, succeed({ newRouteMs: 1000 })),
  ]);
  return report
    .split('\n')[2]!
    .split(/ *\| */)
    .slice(1, -1);
}

describe('route benchmark results', () => {
  it('shows the medians and the goals', () => {
    const cells = formatCells('nginx', ...[900, 150, 110].map((cpuUs) => succeed({ cpuUs })));
    expect(cells).toEqual(['nginx 1.2.3', '4,000', '9,000', '150', '1.50 (met)', '200', '300', '900', '1,000 (met)']);
  });

  it('misses the CPU goal above a ratio of 1.5, except for Caddy, which has no goals', () => {
    expect(formatCells('haproxy', succeed({ cpuUs: 151 }))[4]).toBe('1.51 (missed)');
    expect(formatCells('caddy', succeed({ cpuUs: 151 })).slice(4)).toEqual(['1.51', '-', '-', '900', '-']);
  });

  it.each([
    [800, '1,000 (missed)'],
    [1000, '1,800 (met)'],
  ])("raises the limit only if the proxy's own steps are slower than Traefik: reload in %d ms", (reloadMs, limit) => {
    expect(formatCells('nginx', succeed({ reloadMs, newRouteMs: 1400 })).at(-1)).toBe(limit);
  });

  it('marks a median that lacks a round, and gives no verdict', () => {
    const cells = formatCells('nginx', succeed(), TIMEOUT, succeed());
    expect([cells[3], cells[4], cells[8]]).toEqual(['100 (2 of 3 rounds)', 'incomplete', 'incomplete']);
  });

  it('distinguishes a failed load from a later timeout, and lists both', () => {
    const result: RoutingResult = {
      metrics: {},
      failures: [{ kind: 'error', message: 'wrk failed' }, ...TIMEOUT.failures],
    };
    expect(formatCells('caddy', result).slice(2)).toEqual(['error', 'error', 'incomplete', '-', '-', 'timeout', '-']);
    expect(formatReport([buildSeries('caddy', 500, result)])).toContain(
      '- Caddy, 500 hosts, round 1, error: wrk failed\n- Caddy, 500 hosts, round 1, timeout: waited 60 s',
    );
  });
});

describe("wrk's report", () => {
  const formatWrk = (requests: number, extra = '') =>
    `  ${requests} requests in 2.00s, 3.1MB read\n${extra}Requests/sec:  ${requests / 2}\nTransfer/sec:  1.5MB\n`;

  it('yields the number and rate of requests', () => {
    expect(parseWrkReport(formatWrk(20_001))).toEqual({ requests: 20_001, perSecond: 10_000.5 });
  });

  it.each(['Non-2xx or 3xx responses: 7', 'Socket errors: connect 0, read 2, write 0, timeout 0'])(
    'is rejected with "%s"',
    (line) => {
      expect(() => parseWrkReport(formatWrk(20_001, `  ${line}\n`))).toThrow(line);
    },
  );

  it('is rejected without requests', () => {
    expect(() => parseWrkReport(formatWrk(0))).toThrow('no requests');
  });
});
