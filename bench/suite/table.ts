/**
 * `npm run bench -- table`: runs the full suite. Each section gets fresh servers, and a failure is recorded without
 * stopping the suite. Saves the results under bench/results/ and prints the goals table.
 */
import { parseArgs } from 'node:util';
import {
  describeMachine,
  formatGeneratorTable,
  formatGoalTable,
  formatInterferenceTable,
  formatNumber,
  formatSizeTable,
  formatThroughputTable,
  listFailures,
} from '../report/tables.ts';
import { type BenchmarkResults, createWorkload, type Measurement, readMachineInfo } from '../support/measurement.ts';
import { RESULTS_DIRECTORY, saveResults } from '../support/results.ts';
import { type ServerName, serverNames } from '../support/servers.ts';
import { generatorSection } from '../workloads/generator.ts';
import { interferenceSection } from '../workloads/interference.ts';
import { leaseSection } from '../workloads/lease.ts';
import { putSections } from '../workloads/put.ts';
import { rangeSections } from '../workloads/range.ts';
import { restoreSection } from '../workloads/restore.ts';
import { type BenchmarkSection, recordFailure, type Scale, type SectionRun } from '../workloads/section.ts';
import { sizesSection } from '../workloads/sizes.ts';
import { txnSection } from '../workloads/txn.ts';
import { watchSection } from '../workloads/watch.ts';

const sections: readonly BenchmarkSection[] = [
  generatorSection,
  ...putSections,
  ...rangeSections,
  txnSection,
  leaseSection,
  watchSection,
  interferenceSection,
  restoreSection,
  sizesSection,
];

const FULL_SCALE: Scale = {
  seconds: 5,
  openSeconds: 10,
  rounds: 5,
  clients: [1, 100, 1000],
  valueBytes: [16, 256, 4096, 65_536],
  sizes: [10_000, 100_000, 1_000_000],
  revisions: 1_000_000,
  bigKeys: 100_000,
  missedPuts: 200_000,
  watchers: [1000, 10_000],
};
/** A smoke test. Its results are only rough estimates. */
const QUICK_SCALE: Scale = {
  ...FULL_SCALE,
  seconds: 1,
  openSeconds: 1,
  rounds: 1,
  sizes: [1000, 10_000],
  revisions: 20_000,
  bigKeys: 5000,
  missedPuts: 40_000,
};

const help = `npm run bench -- table [options]
  --quick              small run to check that everything works (minutes, not an hour)
  --sections a,b       run only these sections: ${sections.map(({ name }) => name).join(', ')}
  --seconds 5          length of one run
  --rounds 5           runs of each server, alternating
  --folder DIR         folder for the data directories (default: the system's temporary folder)
  --before DIR         compare with another built checkout instead of etcd; saves nothing
  --only roster|etcd   measure only this server
  --out ${RESULTS_DIRECTORY}  folder for the results`;

export async function benchTable(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      quick: { type: 'boolean', default: false },
      sections: { type: 'string' },
      seconds: { type: 'string' },
      rounds: { type: 'string' },
      folder: { type: 'string' },
      before: { type: 'string' },
      only: { type: 'string' },
      out: { type: 'string', default: RESULTS_DIRECTORY },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const base = values.quick ? QUICK_SCALE : FULL_SCALE;
  const scale: Scale = {
    ...base,
    seconds: Number(values.seconds ?? base.seconds),
    rounds: Number(values.rounds ?? base.rounds),
  };
  const requested = values.sections?.split(',');
  const unknown = requested?.find((name) => !sections.some((section) => section.name === name));
  if (unknown !== undefined) throw new Error(`unknown section ${unknown}\n${help}`);
  const selected = sections.filter(({ name }) => requested === undefined || requested.includes(name));
  const { quick, folder, before } = values;
  const compared = before === undefined ? serverNames : (['before', 'roster'] as const);
  const servers = compared.filter((name) => values.only === undefined || values.only === name);
  const results = await runSections(selected, scale, servers, { quick, folder, before });
  if (before !== undefined) return printComparison(results);
  const path = await saveResults(results, values.out);
  printSummary(results, path);
}

async function runSections(
  selected: readonly BenchmarkSection[],
  scale: Scale,
  servers: readonly ServerName[],
  { quick, folder, before }: { quick: boolean } & Pick<SectionRun, 'folder' | 'before'>,
): Promise<BenchmarkResults> {
  const startMs = performance.now();
  const startedAt = new Date().toISOString();
  const measurements: Measurement[] = [];
  const run: SectionRun = {
    scale,
    servers,
    folder,
    before,
    record: (measurement) => {
      measurements.push(measurement);
      console.log(`    ${formatMeasurement(measurement)}`);
    },
    progress: (text) => console.log(`  ${text}`),
  };
  const formatMinutes = (seconds: number): string => `${Math.max(1, Math.round(seconds / 60))} min`;
  for (const [i, section] of selected.entries()) {
    const remainingSeconds = selected.slice(i).reduce((sum, { estimateSeconds }) => sum + estimateSeconds(scale), 0);
    const estimate = formatMinutes(section.estimateSeconds(scale));
    console.log(
      `[${i + 1}/${selected.length}] ${section.name}: about ${estimate}, of ${formatMinutes(remainingSeconds)} remaining`,
    );
    try {
      await section.run(run);
    } catch (error) {
      for (const server of servers) recordFailure(run, createWorkload(`section ${section.name}`), server, 0, error);
    }
  }
  const tookSeconds = (performance.now() - startMs) / 1000;
  return { startedAt, tookSeconds, quick, machine: readMachineInfo(), measurements };
}

function formatMeasurement({ server, figures, error }: Measurement): string {
  const name = server.padEnd(9);
  if (error !== undefined) return `${name} FAILED: ${error}`;
  const metrics = Object.entries(figures).map(([metric, value]) =>
    metric.endsWith('Bytes')
      ? `${metric.replace('Bytes', '')} ${formatNumber(value / 1024 ** 2)} MiB`
      : `${metric} ${formatNumber(value)}`,
  );
  return `${name} ${metrics.join('  ')}`;
}

function printFailures(measurements: readonly Measurement[]): void {
  const failed = listFailures(measurements);
  if (failed.length > 0) console.log(`Failures:\n${failed.map((text) => `- ${text}`).join('\n')}\n`);
}

function printComparison({ measurements }: BenchmarkResults): void {
  console.log('\nCells show before / now.\n');
  for (const format of [formatThroughputTable, formatSizeTable, formatInterferenceTable])
    console.log(`${format(measurements)}\n`);
  printFailures(measurements);
}

function printSummary(results: BenchmarkResults, path: string): void {
  const { measurements } = results;
  console.log(`\n${describeMachine(results)}\n`);
  console.log(`${formatGoalTable(measurements)}\n`);
  console.log(`The load generator alone:\n\n${formatGeneratorTable(measurements)}\n`);
  printFailures(measurements);
  console.log(
    `saved as ${path}; npm run bench -- report ${path} writes bench/README.md and docs/performance.md from it`,
  );
}
