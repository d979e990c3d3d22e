/**
 * `npm run bench -- render`: benchmarks the renderer with many keys, many templates, write bursts and unchanged values.
 * Prints tables for bench/README.md.
 */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Histogram } from '../support/histogram.ts';
import { diffTotals, RenderSetup, type RenderSetupOptions, type Totals } from './render-setup.ts';

const WARM_UP_CHANGES = 20;
const BURST_PUTS = 1_000;
const NOISE_PER_SECOND = 100;
const NOISE_SECONDS = 10;

const FLAT_TEMPLATE = '{{range getvs "/svc/web/*"}}server {{.}};\n{{end}}';
const NESTED_TEMPLATE =
  '{{range lsdir "/svc"}}upstream {{.}} {\n{{range gets (printf "/svc/%s/*" .)}}  server {{.Value}}; # {{base .Key}}\n{{end}}}\n{{end}}';

/** Builds `services` prefixes with `instances` keys under each. */
function buildServiceKeys(services: number, instances: number): Map<string, string> {
  const keys = new Map<string, string>();
  for (let s = 0; s < services; s++) {
    for (let i = 0; i < instances; i++) keys.set(`/svc/${services === 1 ? 'web' : `s${s}`}/i${i}`, formatAddress(s, i));
  }
  return keys;
}

function formatAddress(service: number, instance: number): string {
  return `10.${service % 256}.${instance >> 8}.${instance % 256}:8080`;
}

type Cell = string | number;

/** Path to a baseline checkout, already built. Its renderer is measured before the current build's for each row. */
let baselineBuild: string | undefined;

/** Prints the row that `measure` returns, preceded by the baseline build's row if there is one. */
async function measureAndPrint(
  options: RenderSetupOptions,
  measure: (setup: RenderSetup) => Promise<Cell[]>,
): Promise<void> {
  const measureRow = async (main?: string): Promise<Cell[]> => {
    const setup = await RenderSetup.start(main === undefined ? options : { ...options, main });
    try {
      return await measure(setup);
    } finally {
      await setup.stop();
    }
  };
  if (baselineBuild !== undefined) {
    const [name, ...cells] = await measureRow(resolve(baselineBuild, 'dist/server/main.js'));
    printRow(`before: ${name!.toLocaleString('en-US')}`, ...cells);
  }
  printRow(...(await measureRow()));
}

function printRow(...cells: Cell[]): void {
  const text = cells.map((cell) => (typeof cell === 'number' ? cell.toLocaleString('en-US') : cell));
  console.log(`| ${text.join(' | ')} |`);
}

function printHeader(...cells: string[]): void {
  console.log('');
  printRow(...cells);
  printRow(...cells.map(() => '---:'));
}

/** Makes `count` sequential changes and returns the cells of a table row. */
async function measureSequentialChanges(
  setup: RenderSetup,
  key: string,
  target: string,
  count: number,
): Promise<Cell[]> {
  const [toFile, toReload] = [new Histogram(), new Histogram()];
  let before: Totals | undefined;
  for (let i = 0; i < WARM_UP_CHANGES + count; i++) {
    if (i === WARM_UP_CHANGES) before = await setup.readTotals();
    const { toFileMs, toReloadMs } = await setup.change(key, `10.9.${i >> 8}.${i % 256}:8080`, target);
    if (i < WARM_UP_CHANGES) continue;
    toFile.record(toFileMs);
    toReload.record(toReloadMs);
  }
  const used = diffTotals(before!, await setup.readTotals());
  const formatPercentiles = (times: Histogram) =>
    `${times.percentile(0.5).toFixed(0)} / ${times.percentile(0.99).toFixed(0)} ms`;
  return [
    formatPercentiles(toFile),
    formatPercentiles(toReload),
    `${((used.cpuSeconds / count) * 1_000).toFixed(1)} ms`,
    Math.round(used.bytes / count),
    (used.renders / count).toFixed(2),
    (used.reloads / count).toFixed(2),
  ];
}

const CHANGE_COLUMNS = [
  'change to file, p50 / p99',
  'to reload',
  'processor time per change',
  'bytes per change',
  'renders per change',
  'reloads per change',
];

async function benchKeyCounts(changes: number): Promise<void> {
  printHeader('keys', ...CHANGE_COLUMNS);
  for (const count of [10, 100, 1_000, 10_000]) {
    const options = { keys: buildServiceKeys(1, count), templates: new Map([['web', FLAT_TEMPLATE]]) };
    await measureAndPrint(options, async (setup) => [
      count,
      ...(await measureSequentialChanges(setup, '/svc/web/i0', 'web', changes)),
    ]);
  }
}

async function benchNestedTemplate(changes: number): Promise<void> {
  printHeader('services x instances', ...CHANGE_COLUMNS);
  const options = { keys: buildServiceKeys(200, 50), templates: new Map([['all', NESTED_TEMPLATE]]) };
  await measureAndPrint(options, async (setup) => [
    '200 x 50',
    ...(await measureSequentialChanges(setup, '/svc/s7/i7', 'all', changes)),
  ]);
}

/** Builds one template per service. */
function buildTemplates(services: number): Map<string, string> {
  return new Map(
    Array.from({ length: services }, (_, i) => [`s${i}`, `{{range getvs "/svc/s${i}/*"}}server {{.}};\n{{end}}`]),
  );
}

async function benchTemplateCounts(changes: number): Promise<void> {
  printHeader('templates', ...CHANGE_COLUMNS);
  for (const count of [1, 10, 100, 500]) {
    const options = { keys: buildServiceKeys(500, 10), templates: buildTemplates(count) };
    await measureAndPrint(options, async (setup) => [
      count,
      ...(await measureSequentialChanges(setup, '/svc/s0/i0', 's0', changes)),
    ]);
  }
}

async function benchBurst(): Promise<void> {
  printHeader('1,000 puts', 'renders', 'reloads', 'last put to right file');
  const options = {
    keys: buildServiceKeys(1, 1_000),
    templates: new Map([['web', FLAT_TEMPLATE]]),
    flags: ['--wait', '0.5s:2s'],
  };
  for (const seconds of [0, 60]) {
    await measureAndPrint(options, async (setup) => {
      const before = await setup.readTotals();
      const startedMs = performance.now();
      const writes: Promise<void>[] = [];
      for (let i = 0; i < BURST_PUTS; i++) {
        const dueMs = startedMs + (i * seconds * 1_000) / BURST_PUTS;
        await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
        writes.push(setup.put(`/svc/web/i${i}`, `10.8.${i >> 8}.${i % 256}:80`));
      }
      await Promise.all(writes);
      const lastMs = performance.now();
      const isComplete = async () =>
        (await readFile(setup.resolveTargetPath('web'), 'utf8')).split('10.8.').length === BURST_PUTS + 1;
      await setup.waitUntil(isComplete);
      const delayMs = performance.now() - lastMs;
      const { renders, reloads } = diffTotals(before, await setup.readTotals());
      const elapsedSeconds = ((lastMs - startedMs) / 1_000).toFixed(0);
      const name = `${seconds === 0 ? 'as fast as possible: ' : ''}in ${elapsedSeconds} s`;
      return [name, renders, reloads, `${delayMs.toFixed(0)} ms`];
    });
  }
}

async function benchUnchangedValues(): Promise<void> {
  printHeader('equal values', 'processor time', 'bytes per second', 'renders', 'reloads');
  const all = buildServiceKeys(1, 1_000);
  await measureAndPrint({ keys: all, templates: new Map([['web', FLAT_TEMPLATE]]) }, async (setup) => {
    const before = await setup.readTotals();
    const startedMs = performance.now();
    const pairs = [...all];
    const writes: Promise<void>[] = [];
    for (let i = 0; i < NOISE_PER_SECOND * NOISE_SECONDS; i++) {
      const dueMs = startedMs + (i * 1_000) / NOISE_PER_SECOND;
      await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
      writes.push(setup.put(...pairs[i % pairs.length]!));
    }
    await Promise.all(writes);
    const used = diffTotals(before, await setup.readTotals());
    const seconds = (performance.now() - startedMs) / 1_000;
    // Once a real change has been applied, all earlier writes must have been delivered.
    await setup.change('/svc/web/i0', '10.9.9.9:1', 'web');
    const { renders, reloads } = diffTotals(before, await setup.readTotals());
    const cpuUsage = `${((used.cpuSeconds / seconds) * 100).toFixed(1)} % of a core`;
    const name = `${NOISE_PER_SECOND} puts/s for ${NOISE_SECONDS} s`;
    return [name, cpuUsage, Math.round(used.bytes / seconds), renders - 1, reloads - 1];
  });
}

async function benchStartup(): Promise<void> {
  printHeader('keys', 'templates', 'start to all files', 'peak memory');
  const options = { keys: buildServiceKeys(100, 100), templates: buildTemplates(100) };
  await measureAndPrint(options, async (setup) => {
    const mebibytes = Math.round((await setup.readPeakBytes()) / 2 ** 20);
    return [options.keys.size, options.templates.size, `${(setup.readyMs / 1_000).toFixed(1)} s`, `${mebibytes} MiB`];
  });
}

const suites: Readonly<Record<string, (changes: number) => Promise<void>>> = {
  keys: benchKeyCounts,
  nested: benchNestedTemplate,
  templates: benchTemplateCounts,
  burst: benchBurst,
  noise: benchUnchangedValues,
  start: benchStartup,
};

const help = `npm run bench -- render [options]
  --only keys,burst   measure only these parts: ${Object.keys(suites).join(', ')}
  --changes 200       changes for each row of the first three parts
  --before DIR        measure the renderer of another built checkout, too, such as the last release`;

export async function benchRender(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      only: { type: 'string', default: Object.keys(suites).join() },
      changes: { type: 'string', default: '200' },
      before: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  baselineBuild = values.before;
  for (const name of values.only.split(',')) {
    const suite = Object.hasOwn(suites, name) ? suites[name]! : undefined;
    if (suite === undefined) throw new Error(`--only: there is no part ${name}\n${help}`);
    await suite(Number(values.changes));
  }
}
