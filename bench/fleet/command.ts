/** `npm run bench -- fleet`: thousands of agents against three members with TLS and authentication. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { formatNumber, formatTable } from '../report/tables.ts';
import { PHASES, type PhaseOutcome } from './phases.ts';
import { AUTH_METHODS, type FleetPlan, INSTANCES_PER_SERVICE } from './plan.ts';
import type { FleetJob } from './site-main.ts';

const help = `npm run bench -- fleet [options]
  --agents 100,1000   fleet sizes; each agent has ten instances and reads one service
  --auth LIST         certificate (default), token (agents enroll), password (one
                      shared user) or passwords (a user for each)
  --starting N        start at most N agents at a time (default: all)
  --phases LIST       what follows the cold start (default: all)
      idle            30 s without changes
      change          100 changes of the service that every agent reads
      upgrade         all agents restart, 2% at a time
      restart         all members are killed, and start 20 s later
      leader          the leader is killed
      partition       all packets of agents are dropped until every lease expires
      throttled       the same, and the three members recover on half a core
  --verbose           also print raw figures and a sample of the agents' warnings

Requires root, unshare, ip and iptables. A phase's time ends when every key is in
the store and every agent is current. Its counts include the following 20 s, and
cover the same time for every size, at least 80 s.`;

const TESTBED_MAIN = fileURLToPath(new URL('site-main.js', import.meta.url));
const UNSHARE_ARGS = '--net --pid --fork --mount-proc --kill-child sh -c'.split(' ');
const WINDOW_MS_MIN = 80_000;
const MIB = 1024 * 1024;

const COLUMNS: Readonly<Record<string, (outcome: PhaseOutcome) => string | number>> = {
  seconds: ({ seconds }) => formatNumber(seconds),
  requests: ({ requests }) => requests,
  MiB: ({ bytes }) => formatNumber(bytes / MIB),
  'store CPU s': ({ storeCpuSeconds }) => formatNumber(storeCpuSeconds),
  'agent CPU s': ({ agentCpuSeconds }) => formatNumber(agentCpuSeconds),
  'keys written': ({ writtenKeys }) => writtenKeys,
  'keys lost': ({ deletedKeys }) => deletedKeys,
  'expired leases': ({ expiredLeases }) => expiredLeases,
  elections: ({ elections }) => elections,
  reloads: ({ reloads }) => reloads,
  'member MiB': ({ residentBytes }) => formatNumber(residentBytes / MIB),
};

export async function benchFleet(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      agents: { type: 'string', default: '100,1000' },
      auth: { type: 'string', default: 'certificate' },
      starting: { type: 'string', default: 'Infinity' },
      phases: { type: 'string', default: Object.keys(PHASES).join(',') },
      verbose: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  const sizes = values.agents.split(',').map(Number);
  const phases = [...new Set(`start,${values.phases}`.split(','))];
  const methods = values.auth.split(',').map((name) => AUTH_METHODS.find((method) => method === name));
  const isValid =
    Number(values.starting) >= 1 &&
    sizes.every((size) => Number.isInteger(size) && size >= INSTANCES_PER_SERVICE) &&
    phases.every((phase) => Object.hasOwn(PHASES, phase));
  if (values.help || !methods.every((method) => method !== undefined) || !isValid) {
    process.exitCode = values.help ? 0 : 2;
    return console.log(help);
  }
  const run = { phases, isVerbose: values.verbose };
  for (const auth of methods) await benchMethod({ auth, sizes, startingMax: Number(values.starting) }, run);
}

async function benchMethod(
  { auth, sizes, startingMax }: { auth: FleetPlan['auth']; sizes: readonly number[]; startingMax: number },
  { phases, isVerbose }: Pick<FleetJob, 'phases' | 'isVerbose'>,
): Promise<void> {
  // Counts include idle traffic, so smaller fleets are observed for as long as the largest.
  let windowsMs = phases.map(() => WINDOW_MS_MIN);
  const results: { agents: number; outcomes: PhaseOutcome[] }[] = [];
  for (const agents of sizes.toSorted((a, b) => b - a)) {
    const starting = Math.min(startingMax, agents);
    const outcomes = await runTestbed({ agents, starting, auth }, { phases, windowsMs, isVerbose });
    windowsMs = outcomes.map(({ windowMs = 0 }) => windowMs);
    results.unshift({ agents, outcomes });
  }
  for (const [index, { agents, outcomes }] of results.entries()) {
    const smallest = index === 0 ? undefined : results[0]!.outcomes;
    console.log(`\n${agents} agents, --auth ${auth}\n\n${formatOutcomes(phases, outcomes, smallest)}`);
  }
}

/** Runs the testbed in its own PID namespace, so the kernel kills all of its processes on exit. */
async function runTestbed(fleet: Omit<FleetPlan, 'directory'>, run: Omit<FleetJob, 'plan'>): Promise<PhaseOutcome[]> {
  const directory = mkdtempSync(join(tmpdir(), 'roster-bench-fleet-'));
  const job: FleetJob = { plan: { ...fleet, directory }, ...run };
  const args = [
    ...UNSHARE_ARGS,
    'ip link set lo up && "$@"',
    'sh',
    process.execPath,
    TESTBED_MAIN,
    JSON.stringify(job),
  ];
  const env = {
    PATH: `${process.env.PATH}:/usr/sbin:/sbin`,
    ROSTER_BENCH_NODE_FLAGS: process.env.ROSTER_BENCH_NODE_FLAGS,
  };
  const child = spawn('unshare', args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  process.once('exit', () => {
    child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
  });
  const [stdout, [status]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  if (status !== 0) throw new Error(`the run with ${fleet.agents} agents failed; see --help for its requirements`);
  return JSON.parse(stdout) as PhaseOutcome[];
}

function formatOutcomes(
  phases: readonly string[],
  outcomes: readonly PhaseOutcome[],
  base?: readonly PhaseOutcome[],
): string {
  const head = ['phase', ...Object.keys(COLUMNS), ...(base ? ['growth: bytes', 'store CPU'] : [])];
  const rows = outcomes.map((outcome, index) => {
    const cells = Object.values(COLUMNS).map((format) => format(outcome).toLocaleString('en'));
    const growth = (name: 'bytes' | 'storeCpuSeconds'): string =>
      `${(outcome[name] / base![index]![name]).toFixed(1)}x`;
    return [phases[index]!, ...cells, ...(base ? [growth('bytes'), growth('storeCpuSeconds')] : [])];
  });
  const remarks = outcomes.flatMap(({ remark }, index) => (remark ? `${phases[index]}: ${remark}` : []));
  return [formatTable(head, rows, [...head.keys()].slice(1)), '', ...remarks].join('\n');
}
