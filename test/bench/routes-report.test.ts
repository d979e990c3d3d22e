import { describe, expect, it } from 'vitest';
import { formatReport, type ProxyRounds } from '../../bench/routes/report.ts';
import type { ProxyMetrics, RoutingProxyName, RoutingResult } from '../../bench/routes/trial.ts';
import { parseWrkReport } from '../../bench/routes/wrk.ts';

const METRICS: ProxyMetrics = {
  perSecond: 9000,
  cpuUs: 100,
  newInstanceMs: 400,
  newRouteMs: 900,
  checkMs: 200,
  reloadMs: 300,
};
const TIMEOUT: RoutingResult = { metrics: {}, failures: [{ kind: 'timeout', message: 'waited 60 s' }] };

const succeed = (metrics: ProxyMetrics = {}): RoutingResult => ({ metrics: { ...METRICS, ...metrics }, failures: [] });

function buildSeries(proxy: RoutingProxyName, hosts: number, ...rounds: RoutingResult[]): ProxyRounds {
  return { proxy, version: '1.2.3', hosts, https: false, rounds };
}

/** Returns the first row, compared with a Traefik that takes 1 s for a new route. */
function formatCells(proxy: RoutingProxyName, ...rounds: RoutingResult[]): string[] {
  const report = formatReport([
    buildSeries(proxy, 4000, ...rounds),
    buildSeries('traefik', 10, succeed({ newRouteMs: 50 })),
    { ...buildSeries('traefik', 4000, succeed({ newRouteMs: 70 })), https: true },
    buildSeries('traefik', 4000, ...rounds.map(() => succeed({ newRouteMs: 1000 }))),
  ]);
  return report
    .split('\n')[2]!
    .split(/ *\| */)
    .slice(1, -1);
}

describe('route benchmark results', () => {
  it('shows the medians, and the ratios to Traefik with the same hosts', () => {
    const cells = formatCells('nginx', ...[900, 150, 110].map((cpuUs) => succeed({ cpuUs })));
    expect(cells.join('|')).toBe(
      'nginx 1.2.3|4,000|9,000 (1.00x)|150 (1.50x)|-|400 (1.00x)|900 (0.90x)|200 (1.00x)|300 (1.00x)',
    );
  });

  it('marks a median that lacks a round, and gives no ratio', () => {
    expect(formatCells('nginx', succeed(), TIMEOUT, succeed())[3]).toBe('100 (2 of 3 rounds)');
  });

  it('distinguishes a failed load from a later timeout, and lists both', () => {
    const result: RoutingResult = {
      metrics: {},
      failures: [{ kind: 'error', message: 'wrk failed' }, ...TIMEOUT.failures],
    };
    expect(formatCells('caddy', result).slice(2)).toEqual(['error', 'error', '-', 'timeout', 'timeout', '-', '-']);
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
