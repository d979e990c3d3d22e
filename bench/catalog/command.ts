/** `npm run bench -- catalog`: measures what one added instance costs a renderer and an agent as the catalog grows. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { buildCatalog, CHANGED_SERVICE, SHAPES, type SyntheticCatalog } from './catalog.ts';
import { type CatalogCost, measureCommand, measureReader } from './measure.ts';
import { createAgent, createConsulTemplate, createRenderer, type StartReader } from './readers.ts';
import { type CatalogReportRow, formatCostTable, renderCostPlots } from './report.ts';
import { type BenchmarkedStore, startConsulStore, startRosterStore } from './stores.ts';

const help = `npm run bench -- catalog [options]
  --sizes 500,5000,50000   numbers of instances
  --shapes wide,deep       wide: services of 10 instances; deep: 5 services
  --before DIR             also measure this built checkout
  --consul-template PATH   also measure this consul-template, with the same catalog in Consul
  --consul consul          the Consul binary for consul-template
  --rounds 3               runs of each reader, alternating; the results are medians
  --changes 7              instances added in each run, 1.2 s apart
  --plots bench/plots      directory for the plots, which need at least two sizes`;

interface Subject extends Pick<CatalogReportRow, 'kind' | 'name'> {
  measure(store: BenchmarkedStore, catalog: SyntheticCatalog): Promise<CatalogCost>;
}

/** A store and everything that is measured on it. */
interface Stack {
  startStore(): Promise<BenchmarkedStore>;
  readonly subjects: readonly Subject[];
}

export async function benchCatalog(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      sizes: { type: 'string', default: '500,5000,50000' },
      shapes: { type: 'string', default: Object.keys(SHAPES).join() },
      before: { type: 'string' },
      'consul-template': { type: 'string' },
      consul: { type: 'string', default: 'consul' },
      rounds: { type: 'string', default: '3' },
      changes: { type: 'string', default: '7' },
      plots: { type: 'string', default: 'bench/plots' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const shapes = values.shapes.split(',');
  if (!shapes.every((shape) => Object.hasOwn(SHAPES, shape))) throw new Error(`--shapes must be wide or deep\n${help}`);
  const { before, 'consul-template': consulTemplate } = values;
  const stacks = [createRosterStack('Roster', undefined)];
  if (before !== undefined) stacks.push(createRosterStack('before', before));
  if (consulTemplate !== undefined) stacks.push(createConsulStack(consulTemplate, values.consul));

  const rows: CatalogReportRow[] = [];
  for (const shape of shapes) {
    for (const size of values.sizes.split(',').map(Number)) {
      const catalog = buildCatalog(SHAPES[shape]!, size, Number(values.changes));
      const costs = await measureStacks(stacks, catalog, Number(values.rounds));
      const measured = [...costs].map(
        ([{ kind, name }, rounds]): CatalogReportRow => ({ shape, size, kind, name, rounds }),
      );
      console.log(`${formatCostTable(measured)}\n`);
      rows.push(...measured);
    }
  }
  for (const [name, svg] of renderCostPlots(rows)) {
    await mkdir(values.plots, { recursive: true });
    await writeFile(join(values.plots, name), svg);
    console.log(`wrote ${join(values.plots, name)}`);
  }
}

function createRosterStack(name: string, checkout: string | undefined): Stack {
  const describeCommand = (...args: string[]): Subject => ({
    kind: 'rosterctl',
    name: `${name}, ${args.join(' ')}`,
    measure: (store) => measureCommand(checkout, args, store),
  });
  return {
    startStore: () => startRosterStore(checkout),
    subjects: [
      describeReader('renderer', `${name}, Go`, createRenderer(checkout, 'lb.tmpl')),
      describeReader('renderer', `${name}, Handlebars`, createRenderer(checkout, 'lb.hbs')),
      describeReader('agent', name, createAgent(checkout)),
      describeCommand('service', 'list'),
      describeCommand('service', 'get', CHANGED_SERVICE),
    ],
  };
}

function createConsulStack(consulTemplate: string, consul: string): Stack {
  return {
    startStore: () => startConsulStore(consul),
    subjects: [describeReader('renderer', 'consul-template', createConsulTemplate(consulTemplate))],
  };
}

function describeReader(kind: CatalogReportRow['kind'], name: string, start: StartReader): Subject {
  return { kind, name, measure: (store, catalog) => measureReader(start, store, catalog) };
}

/** Each round runs every subject once, so that a slow period on the host affects all of them. */
async function measureStacks(
  stacks: readonly Stack[],
  catalog: SyntheticCatalog,
  rounds: number,
): Promise<Map<Subject, CatalogCost[]>> {
  const costs = new Map<Subject, CatalogCost[]>();
  const stores = new Map<Stack, BenchmarkedStore>();
  try {
    for (const stack of stacks) {
      const store = await stack.startStore();
      stores.set(stack, store);
      await store.add(catalog.instances);
    }
    for (let round = 0; round < rounds; round++) {
      for (const [{ subjects }, store] of stores) {
        for (const subject of subjects)
          costs.set(subject, [...(costs.get(subject) ?? []), await subject.measure(store, catalog)]);
      }
    }
    return costs;
  } finally {
    for (const store of stores.values()) await store.stop();
  }
}
