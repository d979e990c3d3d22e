/** `npm run bench -- commands`: compares the cost of `rosterctl` commands with that of `service list`. */
import { parseArgs } from 'node:util';
import { formatNumber, formatTable } from '../report/tables.ts';
import { parseCount, parseNames } from '../support/flags.ts';
import { median } from '../support/histogram.ts';
import { readChildrenCpuSeconds } from '../support/proc.ts';
import { CONFIG_PREFIX, type CommandFleet, formatServiceName, startFleet } from './fleet.ts';

const SERVICE = formatServiceName(0);
const BASELINE = 'service list';

/** The arguments that follow each command. */
const COMMANDS = {
  'config status': () => [CONFIG_PREFIX],
  'route list': () => [],
  failing: () => [],
  'service get': () => [SERVICE],
  'service explain': () => [SERVICE],
  events: () => [],
  doctor: () => [],
  'service drain': () => [SERVICE, '--all', '--force'],
  'service resume': () => [SERVICE, '--all'],
  apply: ({ keysDirectory }, round) => [keysDirectory, '--prefix', `/keys/${round}/`],
} satisfies Record<string, (fleet: CommandFleet, round: number) => string[]>;
type CommandName = keyof typeof COMMANDS;

const help = `npm run bench -- commands [options]
  --services 500,5000   numbers of services; each has a route and reads the same configuration
  --commands NAME,...   default: ${Object.keys(COMMANDS).join(',')}
  --rounds 3            each round runs "${BASELINE}" and then every command
  --checkout PATH       measure the rosterctl of this built checkout`;

const TABLE_HEADER = ['services', 'command', 'CPU time, s', 'ratio', 'elapsed, s', 'ratio'];

interface Cost {
  readonly cpuSeconds: number;
  readonly elapsedSeconds: number;
}

export async function benchCommands(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      services: { type: 'string', default: '500,5000' },
      commands: { type: 'string' },
      rounds: { type: 'string', default: '3' },
      checkout: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const counts = values.services.split(',').map((text) => parseCount('--services', text));
  const commands = parseNames('--commands', values.commands, Object.keys(COMMANDS) as CommandName[]);
  const rounds = parseCount('--rounds', values.rounds);
  const rows: string[][] = [];
  for (const count of counts) {
    await using fleet = await startFleet(count, values.checkout);
    const costs = await measureRounds(fleet, commands, rounds);
    for (const [name, own] of costs)
      rows.push([count.toLocaleString('en'), name, ...summarize(own, costs.get(BASELINE)!).map(formatNumber)]);
  }
  console.log(formatTable(TABLE_HEADER, rows, [0, 2, 3, 4, 5]));
}

/** Returns each command's cost in each round. */
async function measureRounds(
  fleet: CommandFleet,
  commands: readonly CommandName[],
  rounds: number,
): Promise<Map<string, Cost[]>> {
  const costs = new Map<string, Cost[]>();
  const measure = async (name: string, args: readonly string[]): Promise<void> => {
    const [cpuBefore, startedMs] = [await readChildrenCpuSeconds(), performance.now()];
    await fleet.run([...name.split(' '), ...args]);
    const elapsedSeconds = (performance.now() - startedMs) / 1000;
    const cpuSeconds = (await readChildrenCpuSeconds()) - cpuBefore;
    costs.set(name, [...(costs.get(name) ?? []), { cpuSeconds, elapsedSeconds }]);
  };
  for (let round = 0; round < rounds; round++) {
    await fleet.settle();
    await measure(BASELINE, []);
    for (const name of commands) await measure(name, COMMANDS[name](fleet, round));
  }
  return costs;
}

/** For each measure, returns the median, and the median of the ratios within each round. */
function summarize(costs: readonly Cost[], baseline: readonly Cost[]): number[] {
  return (['cpuSeconds', 'elapsedSeconds'] as const).flatMap((measure) => [
    median(costs.map((cost) => cost[measure])),
    median(costs.map((cost, round) => cost[measure] / baseline[round]![measure])),
  ]);
}
