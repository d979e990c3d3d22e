/**
 * `npm run bench -- renderers`: compares Roster's renderer with confd and consul-template at various template counts.
 */
import { readFileSync, watch } from 'node:fs';
import { mkdir, mkdtemp, mkdtempDisposable, readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { sleep } from '../../lib/async/wait.ts';
import { formatNumber, formatTable } from '../report/tables.ts';
import { parseCount } from '../support/flags.ts';
import { median } from '../support/histogram.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import {
  createConfdTarget,
  createConsulTemplateTarget,
  createRosterTarget,
  type KeyStore,
  type RendererTarget,
} from './renderer-targets.ts';
import { WAIT_TIMEOUT_MS, waitForIdle, waitUntil } from './wait-until.ts';

const help = `npm run bench -- renderers [options]
  --confd PATH             also measure this confd, on the same store
  --consul-template PATH   also measure this consul-template, on a Consul
  --consul consul          the Consul for it
  --templates 1,100,5000   numbers of templates; each reads ten keys of its own
  --shared                 each resource file requests the keys of all templates, by their common prefix
  --changes 40             changes in each round, unless they take more than 20 s
  --rounds 3               each round runs every renderer; the table shows the medians`;

const KEYS_PER_SERVICE = 10;
const PUT_BATCH_SIZE = 60;
const WARM_UP_CHANGES = 3;
const CHANGES_MS_MAX = 20_000;
const TABLE_HEADER = [
  'templates',
  'renderer',
  'start to all files, s',
  'change to file, ms',
  'CPU per change, ms',
  'MiB',
  'start, ratio to confd',
];

type Metrics = readonly [startSeconds: number, changeMs: number, cpuMsPerChange: number, mebibytes: number];

export async function benchRenderers(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      confd: { type: 'string' },
      'consul-template': { type: 'string' },
      consul: { type: 'string', default: 'consul' },
      templates: { type: 'string', default: '1,100,5000' },
      shared: { type: 'boolean', default: false },
      changes: { type: 'string', default: '40' },
      rounds: { type: 'string', default: '3' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const { confd, 'consul-template': consulTemplate } = values;
  const targets = [createRosterTarget()];
  if (confd !== undefined) targets.push(createConfdTarget(confd));
  if (consulTemplate !== undefined) targets.push(createConsulTemplateTarget(consulTemplate, values.consul));
  const rounds = parseCount('--rounds', values.rounds);
  // Files are removed only at the end, because ext4 creates files more slowly after many have been deleted.
  await using root = await mkdtempDisposable(join(tmpdir(), 'roster-bench-renderers-'));
  const rows: string[][] = [];
  for (const count of values.templates.split(',').map(Number)) {
    const results = new Map(targets.map(({ name }): [string, Metrics[]] => [name, []]));
    const formatRow = (name: string, cells: readonly (number | undefined)[]): string[] => [
      count.toLocaleString('en'),
      name,
      ...cells.map(formatNumber),
    ];
    for (let round = 0; round < rounds; round++) {
      for (const target of targets) {
        const metrics = await measure(target, root.path, count, Number(values.changes), values.shared);
        results.get(target.name)!.push(metrics);
        console.log(formatRow(target.name, metrics).join('  '));
      }
    }
    for (const [name, own] of results) rows.push(formatRow(name, summarize(own, results.get('confd'))));
  }
  console.log(`\n${formatTable(TABLE_HEADER, rows, [0, 2, 3, 4, 5, 6])}`);
}

/** Returns the median of each metric, and the median of the start times' ratios within each round. */
function summarize(rounds: readonly Metrics[], confd: readonly Metrics[] | undefined): (number | undefined)[] {
  const medians = rounds[0]!.map((_, column) => median(rounds.map((metrics) => metrics[column]!)));
  return [...medians, confd && median(rounds.map(([seconds], round) => seconds / confd[round]![0]))];
}

async function measure(
  target: RendererTarget,
  root: string,
  templates: number,
  changes: number,
  isShared: boolean,
): Promise<Metrics> {
  // Pad names to equal length; otherwise confd's prefix read of /svc/s1 would also match /svc/s10.
  const services = Array.from({ length: templates }, (_, i) => `s${String(i).padStart(6, '0')}`);
  const directory = await mkdtemp(join(root, 'round-'));
  const cleanups: (() => Promise<void>)[] = [];
  try {
    const out = join(directory, 'out');
    await mkdir(out);
    await target.configure(directory, out, services, isShared);
    const store = await target.startStore();
    cleanups.push(store.stop);
    await seedStore(store, services);

    const startedMs = performance.now();
    const { pid, stop } = await target.start(directory, store.endpoint);
    cleanups.push(stop);
    await waitForAllFiles(target.name, out, services);
    const startSeconds = (performance.now() - startedMs) / 1000;

    const change = async (n: number): Promise<number> => {
      const ms = await measureRenderLatencyMs(store, out, services[n % templates]!, `10.9.0.1:${n}`);
      await waitForIdle(pid);
      return ms;
    };
    await waitForIdle(pid);
    for (let n = 0; n < WARM_UP_CHANGES; n++) await change(n);
    const cpuBefore = await readCpuSeconds(pid);
    const times: number[] = [];
    for (const endMs = performance.now() + CHANGES_MS_MAX; times.length < changes && performance.now() < endMs;) {
      times.push(await change(WARM_UP_CHANGES + times.length));
    }
    const cpuMs = ((await readCpuSeconds(pid)) - cpuBefore) * 1000;
    return [startSeconds, median(times), cpuMs / times.length, (await readMemory(pid)).residentBytes / 2 ** 20];
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

async function seedStore(store: KeyStore, services: readonly string[]): Promise<void> {
  const pairs = services.flatMap((service) =>
    Array.from({ length: KEYS_PER_SERVICE }, (_, i) => [`/svc/${service}/i${i}`, `10.0.0.${i}:8080`] as const),
  );
  for (let at = 0; at < pairs.length; at += PUT_BATCH_SIZE) await store.put(pairs.slice(at, at + PUT_BATCH_SIZE));
}

/** Polls less often for large directories, to leave CPU time for the renderer. */
function waitForAllFiles(renderer: string, out: string, services: readonly string[]): Promise<void> {
  return waitUntil(`the files of ${renderer}`, async () => {
    await sleep(services.length / 50);
    const files = new Set(await readdir(out));
    return services.every((service) => files.has(service));
  });
}

/** Measures the time from sending a put until the rendered file contains the value. */
async function measureRenderLatencyMs(store: KeyStore, out: string, service: string, value: string): Promise<number> {
  const watcher = watch(out, { signal: AbortSignal.timeout(WAIT_TIMEOUT_MS) });
  try {
    const written = new Promise<number>((resolve, reject) => {
      watcher.on('change', (_event, name) => {
        const nowMs = performance.now();
        if (name === service && readFileSync(join(out, service), 'utf8').includes(`${value};`)) resolve(nowMs);
      });
      watcher.on('error', reject).on('close', () => reject(new Error(`${value} did not reach the file ${service}`)));
    });
    const sentMs = performance.now();
    const [writtenMs] = await Promise.all([written, store.put([[`/svc/${service}/i0`, value]])]);
    return writtenMs - sentMs;
  } finally {
    watcher.close();
  }
}
