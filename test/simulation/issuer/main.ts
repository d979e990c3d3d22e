/** Entry point for `npm run sim:issuer`. The exit code is 1 if a check failed. */
import { parseArgs } from 'node:util';
import { Prng } from '../../../core/util/prng.ts';
import { installPatches } from '../cluster/patch-loader.ts';
import { Violation } from '../cluster/violation.ts';
import { formatTime, Journal } from '../outages/journal.ts';
import { nowMs, simulate } from '../outages/platform/scheduler.ts';
import { installTimers } from '../outages/platform/timers.ts';
import { BUGS, RARE_IDLE_ROUNDS } from './bugs.ts';

const USAGE = `Usage: npm run sim:issuer -- [FLAGS]

  --seeds N   Run N seeds (default: 20)
  --from S    Start at seed S (default: 1)
  --seed S    Run one seed and print its timeline
  --bug NAME  Plant a bug from test/simulation/issuer/bugs.ts, and stop at the first failure
  --summary   Print what the seeds have covered, and what the checks have excused`;

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '20' },
    from: { type: 'string', default: '1' },
    seed: { type: 'string' },
    bug: { type: 'string' },
    summary: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

function exitWithUsage(message: string): never {
  console.error(`${message}\n\n${USAGE}`);
  process.exit(2);
}

function readNumber(name: 'seeds' | 'from' | 'seed'): number {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value > 0) return value;
  return exitWithUsage(`--${name} must be a positive integer, not ${values[name]}`);
}

async function main(): Promise<number> {
  const isTraced = values.seed !== undefined;
  const [from, count] = isTraced ? [readNumber('seed'), 1] : [readNumber('from'), readNumber('seeds')];
  const bug = BUGS.find(({ name }) => name === values.bug);
  if (values.bug !== bug?.name) exitWithUsage(`unknown bug ${values.bug}`);
  installPatches([RARE_IDLE_ROUNDS, bug?.patches ?? []].flat());
  installTimers();
  const { choosePlan, run } = await import('./scenario.ts');
  // Every failed request creates an error.
  if (!isTraced) Error.stackTraceLimit = 0;
  const tally = new Map<string, number>();
  let [passed, failed] = [0, 0];
  for (let seed = from; seed < from + count && (bug === undefined || failed === 0); seed++) {
    const journal = new Journal();
    const prng = new Prng(seed);
    const failure = await simulate('world', () =>
      run({ ...choosePlan(prng), ...bug?.plan }, prng, journal, tally),
    ).then(
      () => undefined,
      (error: Error) => (error instanceof Violation ? error.message : `error: ${error.stack}`),
    );
    if (isTraced) console.log(journal.lines.join('\n'));
    if (failure === undefined) passed++;
    else {
      failed++;
      console.log(`seed ${seed} failed at ${formatTime(nowMs())}, ${failure}`);
    }
  }
  if (values.summary)
    for (const name of [...tally.keys()].sort()) console.log(`${name}: ${Math.round(tally.get(name)!)}`);
  console.log(`${passed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

if (values.help) console.log(USAGE);
else process.exitCode = await main();
