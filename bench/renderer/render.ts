/**
 * `npm run bench -- render`: benchmarks the renderer with many keys, many templates, write bursts and unchanged values.
 * Prints tables for bench/README.md.
 */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Histogram } from '../support/histogram.ts';
import { difference, type RenderOptions, RenderSetup, type Totals } from './render-setup.ts';

const WARM_UP_CHANGES = 20;
const BURST_PUTS = 1_000;
const NOISE_PER_SECOND = 100;
const NOISE_SECONDS = 10;

const FLAT = '{{range getvs "/svc/web/*"}}server {{.}};\n{{end}}';
const NESTED =
  '{{range lsdir "/svc"}}upstream {{.}} {\n{{range gets (printf "/svc/%s/*" .)}}  server {{.Value}}; # {{base .Key}}\n{{end}}}\n{{end}}';

/** Builds `services` prefixes with `instances` keys under each. */
function servicesOf(services: number, instances: number): Map<string, string> {
  const keys = new Map<string, string>();
  for (let s = 0; s < services; s++) {
    for (let i = 0; i < instances; i++) keys.set(`/svc/${services === 1 ? 'web' : `s${s}`}/i${i}`, address(s, i));
  }
  return keys;
}

function address(service: number, instance: number): string {
  return `10.${service % 256}.${instance >> 8}.${instance % 256}:8080`;
}

type Cell = string | number;

/** Path to a baseline checkout, already built. Its renderer is measured before the current build's for each row. */
let otherBuild: string | undefined;

/** Prints the row that `measure` returns, preceded by the baseline build's row if there is one. */
async function measured(options: RenderOptions, measure: (setup: RenderSetup) => Promise<Cell[]>): Promise<void> {
  const rowOf = async (main?: string): Promise<Cell[]> => {
    const setup = await RenderSetup.start(main === undefined ? options : { ...options, main });
    try {
      return await measure(setup);
    } finally {
      await setup.stop();
    }
  };
  if (otherBuild !== undefined) {
    const [name, ...cells] = await rowOf(resolve(otherBuild, 'dist/server/main.js'));
    row(`before: ${name!.toLocaleString('en-US')}`, ...cells);
  }
  row(...(await rowOf()));
}

function row(...cells: Cell[]): void {
  const text = cells.map((cell) => (typeof cell === 'number' ? cell.toLocaleString('en-US') : cell));
  console.log(`| ${text.join(' | ')} |`);
}

function head(...cells: string[]): void {
  console.log('');
  row(...cells);
  row(...cells.map(() => '---:'));
}

/** Makes `count` sequential changes and returns the cells of a table row. */
async function oneByOne(setup: RenderSetup, key: string, target: string, count: number): Promise<Cell[]> {
  const [toFile, toReload] = [new Histogram(), new Histogram()];
  let before: Totals | undefined;
  for (let i = 0; i < WARM_UP_CHANGES + count; i++) {
    if (i === WARM_UP_CHANGES) before = await setup.totals();
    const { toFileMs, toReloadMs } = await setup.change(key, `10.9.${i >> 8}.${i % 256}:8080`, target);
    if (i < WARM_UP_CHANGES) continue;
    toFile.record(toFileMs);
    toReload.record(toReloadMs);
  }
  const used = difference(before!, await setup.totals());
  const both = (times: Histogram) => `${times.percentile(0.5).toFixed(0)} / ${times.percentile(0.99).toFixed(0)} ms`;
  return [
    both(toFile),
    both(toReload),
    `${((used.cpuSeconds / count) * 1_000).toFixed(1)} ms`,
    Math.round(used.bytes / count),
    (used.renders / count).toFixed(2),
    (used.reloads / count).toFixed(2),
  ];
}

const CHANGE_HEAD = [
  'change to file, p50 / p99',
  'to reload',
  'processor time per change',
  'bytes per change',
  'renders per change',
  'reloads per change',
];

async function keys(changes: number): Promise<void> {
  head('keys', ...CHANGE_HEAD);
  for (const count of [10, 100, 1_000, 10_000]) {
    const options = { keys: servicesOf(1, count), templates: new Map([['web', FLAT]]) };
    await measured(options, async (setup) => [count, ...(await oneByOne(setup, '/svc/web/i0', 'web', changes))]);
  }
}

async function nested(changes: number): Promise<void> {
  head('services x instances', ...CHANGE_HEAD);
  const options = { keys: servicesOf(200, 50), templates: new Map([['all', NESTED]]) };
  await measured(options, async (setup) => ['200 x 50', ...(await oneByOne(setup, '/svc/s7/i7', 'all', changes))]);
}

/** Builds one template per service. */
function templatesFor(services: number): Map<string, string> {
  return new Map(
    Array.from({ length: services }, (_, i) => [`s${i}`, `{{range getvs "/svc/s${i}/*"}}server {{.}};\n{{end}}`]),
  );
}

async function templates(changes: number): Promise<void> {
  head('templates', ...CHANGE_HEAD);
  for (const count of [1, 10, 100, 500]) {
    const options = { keys: servicesOf(500, 10), templates: templatesFor(count) };
    await measured(options, async (setup) => [count, ...(await oneByOne(setup, '/svc/s0/i0', 's0', changes))]);
  }
}

async function burst(): Promise<void> {
  head('1,000 puts', 'renders', 'reloads', 'last put to right file');
  const options = { keys: servicesOf(1, 1_000), templates: new Map([['web', FLAT]]), flags: ['--wait', '0.5s:2s'] };
  for (const seconds of [0, 60]) {
    await measured(options, async (setup) => {
      const before = await setup.totals();
      const startedMs = performance.now();
      const writes: Promise<void>[] = [];
      for (let i = 0; i < BURST_PUTS; i++) {
        const dueMs = startedMs + (i * seconds * 1_000) / BURST_PUTS;
        await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
        writes.push(setup.put(`/svc/web/i${i}`, `10.8.${i >> 8}.${i % 256}:80`));
      }
      await Promise.all(writes);
      const lastMs = performance.now();
      const complete = async () =>
        (await readFile(setup.target('web'), 'utf8')).split('10.8.').length === BURST_PUTS + 1;
      await setup.until(complete);
      const delayMs = performance.now() - lastMs;
      const { renders, reloads } = difference(before, await setup.totals());
      const took = ((lastMs - startedMs) / 1_000).toFixed(0);
      const name = `${seconds === 0 ? 'as fast as possible: ' : ''}in ${took} s`;
      return [name, renders, reloads, `${delayMs.toFixed(0)} ms`];
    });
  }
}

async function noise(): Promise<void> {
  head('equal values', 'processor time', 'bytes per second', 'renders', 'reloads');
  const all = servicesOf(1, 1_000);
  await measured({ keys: all, templates: new Map([['web', FLAT]]) }, async (setup) => {
    const before = await setup.totals();
    const startedMs = performance.now();
    const pairs = [...all];
    const writes: Promise<void>[] = [];
    for (let i = 0; i < NOISE_PER_SECOND * NOISE_SECONDS; i++) {
      const dueMs = startedMs + (i * 1_000) / NOISE_PER_SECOND;
      await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
      writes.push(setup.put(...pairs[i % pairs.length]!));
    }
    await Promise.all(writes);
    const used = difference(before, await setup.totals());
    const seconds = (performance.now() - startedMs) / 1_000;
    // Once a real change has been applied, all earlier writes must have been delivered.
    await setup.change('/svc/web/i0', '10.9.9.9:1', 'web');
    const { renders, reloads } = difference(before, await setup.totals());
    const part = `${((used.cpuSeconds / seconds) * 100).toFixed(1)} % of a core`;
    const name = `${NOISE_PER_SECOND} puts/s for ${NOISE_SECONDS} s`;
    return [name, part, Math.round(used.bytes / seconds), renders - 1, reloads - 1];
  });
}

async function start(): Promise<void> {
  head('keys', 'templates', 'start to all files', 'peak memory');
  const options = { keys: servicesOf(100, 100), templates: templatesFor(100) };
  await measured(options, async (setup) => {
    const mebibytes = Math.round((await setup.peakBytes()) / 2 ** 20);
    return [options.keys.size, options.templates.size, `${(setup.readyMs / 1_000).toFixed(1)} s`, `${mebibytes} MiB`];
  });
}

const parts: Readonly<Record<string, (changes: number) => Promise<void>>> = {
  keys,
  nested,
  templates,
  burst,
  noise,
  start,
};

const help = `npm run bench -- render [options]
  --only keys,burst   measure only these parts: ${Object.keys(parts).join(', ')}
  --changes 200       changes for each row of the first three parts
  --before DIR        measure the renderer of another built checkout, too, such as the last release`;

export async function benchRender(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      only: { type: 'string', default: Object.keys(parts).join() },
      changes: { type: 'string', default: '200' },
      before: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  otherBuild = values.before;
  for (const name of values.only.split(',')) {
    const part = Object.hasOwn(parts, name) ? parts[name]! : undefined;
    if (part === undefined) throw new Error(`--only: there is no part ${name}\n${help}`);
    await part(Number(values.changes));
  }
}
