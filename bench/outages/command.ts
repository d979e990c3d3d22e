/**
 * `npm run bench -- outages`: counts failed requests through nginx and HAProxy during outages, for Roster and Consul.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { sleep } from '../../lib/async/wait.ts';
import { parseCount, parseNames } from '../support/flags.ts';
import { findUnmetRequirement } from '../support/sandbox.ts';
import { SYSTEMS, type SystemName } from './discovery.ts';
import { type OutageJob, runJob, SITE_PROGRAMS } from './job.ts';
import { formatReport, formatRun, type Run } from './report.ts';
import { SCENARIOS } from './scenarios.ts';
import { DEADLINE_MS, REQUESTS_PER_SECOND, SLOW_MS } from './traffic.ts';

const help = `npm run bench -- outages [options]
  --scenarios LIST    comma-separated scenarios (default: all)
  --systems LIST      roster, consul or both (default: both)
  --outage 30         duration of the partition and of store outages, in seconds
  --parallel 3        sites that run at the same time
  --consul consul     the Consul binary to compare with
  --logs DIR          save the logs of each site in this directory

Scenarios:
${Object.entries(SCENARIOS)
  .map(([name, { title }]) => `  ${name.padEnd(20)}${title}`)
  .join('\n')}`;

/** Startup is a site's busiest phase, so the first sites are staggered. */
const STAGGER_MS = 5_000;

interface Plan {
  readonly jobs: readonly OutageJob[];
  readonly parallel: number;
}

export async function benchOutages(args: string[]): Promise<void> {
  let plan: Plan | undefined;
  try {
    plan = planJobs(args);
  } catch (error) {
    console.error((error as Error).message);
    process.exitCode = 2;
    return;
  }
  if (plan === undefined) return console.log(help);
  console.log(
    `Running ${plan.jobs.length} sites, ${plan.parallel} at a time, with ${REQUESTS_PER_SECOND} requests per second ` +
      `through each proxy.\nA request fails without status 200 in ${DEADLINE_MS / 1000} s, ` +
      `and is slow if it takes ${SLOW_MS / 1000} s or more.\n`,
  );
  const runs = await runJobs(plan);
  console.log(`\nFailed requests:\n\n${formatReport(runs)}`);
  const invalid = runs.filter(({ result }) => !(result instanceof Error) && result.invalid !== undefined);
  if (invalid.length > 0) {
    const scenarios = [...new Set(invalid.map(({ scenario }) => scenario))].join();
    console.log(
      `\nThe machine was overloaded. Repeat with --scenarios ${scenarios} when it is idle, or lower --parallel.`,
    );
  }
  if (runs.some(({ result }) => result instanceof Error)) process.exitCode = 1;
}

/** Returns undefined for --help. */
function planJobs(args: string[]): Plan | undefined {
  const { values } = parseArgs({
    args,
    options: {
      scenarios: { type: 'string' },
      systems: { type: 'string' },
      outage: { type: 'string', default: '30' },
      parallel: { type: 'string', default: '3' },
      consul: { type: 'string', default: 'consul' },
      logs: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return undefined;
  const scenarios = parseNames('--scenarios', values.scenarios, Object.keys(SCENARIOS));
  const systems = parseNames('--systems', values.systems, Object.keys(SYSTEMS)) as SystemName[];
  const parallel = parseCount('--parallel', values.parallel);
  const settings = {
    outageMs: parseCount('--outage', values.outage) * 1000,
    consulProgram: values.consul.includes('/') ? resolve(values.consul) : values.consul,
    logDirectory: values.logs === undefined ? undefined : resolve(values.logs),
  };
  const unmetRequirement = findUnmetRequirement([
    ...SITE_PROGRAMS,
    ...(scenarios.some((name) => SCENARIOS[name]!.dropsPackets) ? ['iptables'] : []),
    ...(systems.includes('consul') ? [settings.consulProgram] : []),
    ...(systems.includes('consul') && scenarios.some((name) => SCENARIOS[name]!.changesConfig)
      ? ['consul-template']
      : []),
  ]);
  if (unmetRequirement !== undefined) throw new Error(unmetRequirement);
  return {
    jobs: scenarios.flatMap((scenario) => systems.map((system) => ({ scenario, system, ...settings }))),
    parallel,
  };
}

/** Returns the runs in job order. */
async function runJobs({ jobs, parallel }: Plan): Promise<Run[]> {
  const startMs = performance.now();
  const queue = jobs.entries();
  const runs: Run[] = [];
  let finished = 0;
  const work = async (delayMs: number): Promise<void> => {
    await sleep(delayMs);
    for (const [i, job] of queue) {
      const run = { ...job, result: await runJob(job).catch((error: Error) => error) };
      runs[i] = run;
      const seconds = Math.round((performance.now() - startMs) / 1000);
      console.log(`[${++finished}/${jobs.length}, ${seconds} s] ${formatRun(run)}`);
    }
  };
  await Promise.all(Array.from({ length: Math.min(parallel, jobs.length) }, (_, i) => work(i * STAGGER_MS)));
  return runs;
}
