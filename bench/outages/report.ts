/** Formats progress lines and the final table. */
import { formatTable } from '../report/tables.ts';
import { SYSTEMS, type SystemName } from './discovery.ts';
import type { Counts, OutageResult } from './measure.ts';
import { PROXIES, PROXY_NAMES } from './proxies.ts';
import { SCENARIOS } from './scenarios.ts';

export interface Run {
  readonly scenario: string;
  readonly system: SystemName;
  readonly result: OutageResult | Error;
}

export function formatRun({ scenario, system, result }: Run): string {
  const label = `${scenario}, ${SYSTEMS[system]}`;
  if (result instanceof Error) return `${label}: error: ${result.message}`;
  const parts = [
    ...PROXIES.map(({ name }) => `${PROXY_NAMES[name]} ${formatCounts(result.counts[name])}`),
    `configuration incorrect for ${result.incorrectSeconds.toFixed(1)} s`,
    `CPU pressure ${Math.round(result.load.pressure * 100)}%`,
  ];
  if (!result.recovered) parts.push('did not recover');
  if (result.invalid !== undefined) parts.push(`does not count: ${result.invalid}`);
  return `${label}: ${parts.join('; ')}`;
}

function formatCounts({ sent, failed, slow, failedBetween }: Counts): string {
  const period =
    failedBetween === undefined ? '' : ` (sent at ${failedBetween.map((s) => s.toFixed(2)).join(' to ')} s)`;
  return `${failed} of ${sent} failed${period}${slow > 0 ? `, ${slow} slow` : ''}`;
}

/**
 * Formats the table of failed requests, followed by a note for each run that errored, was invalid or did not recover.
 */
export function formatReport(runs: readonly Run[]): string {
  const scenarios = [...new Set(runs.map(({ scenario }) => scenario))];
  const systems = [...new Set(runs.map(({ system }) => system))];
  const columns = PROXIES.flatMap(({ name }) => systems.map((system) => ({ proxy: name, system })));
  const rows = scenarios.map((scenario) => [
    SCENARIOS[scenario]!.title,
    ...columns.map(({ proxy, system }) => {
      const { result } = runs.find((run) => run.scenario === scenario && run.system === system)!;
      if (result instanceof Error) return 'error';
      if (result.invalid !== undefined) return 'invalid';
      const { failed, slow } = result.counts[proxy];
      return `${failed.toLocaleString('en-US')}${slow > 0 ? ` (${slow} slow)` : ''}${result.recovered ? '' : ' (stuck)'}`;
    }),
  ]);
  const head = ['Scenario', ...columns.map(({ proxy, system }) => `${PROXY_NAMES[proxy]}, ${SYSTEMS[system]}`)];
  const numeric = columns.map((_, i) => i + 1);
  const notes = runs.filter(
    ({ result }) => result instanceof Error || result.invalid !== undefined || !result.recovered,
  );
  return [formatTable(head, rows, numeric), ...notes.map(formatRun)].join('\n\n');
}
