/** `npm run bench -- routes`: measures what the number of hosts costs a request and a change, compared with Traefik. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { parseCount, parseNames } from '../support/flags.ts';
import { findUnmetRequirement, runInSandbox, SANDBOX_ENV } from '../support/sandbox.ts';
import { formatProgress, formatReport, type ProxyRounds } from './report.ts';
import { PROXIES, type RoutingProxyName, type RoutingResult, type RoutingTrial } from './trial.ts';

const DEFAULT_HOSTS = '10,4000';
const DEFAULT_HTTPS_HOSTS = '500';
/** Caddy's reloads are too slow for thousands of hosts. */
const DEFAULT_CADDY_HOSTS = '10,500,1000';

const help = `npm run bench -- routes [options]
  --proxies LIST   any of ${PROXIES.join(', ')} (default: all)
  --hosts LIST     numbers of plain hosts (default: ${DEFAULT_HOSTS}, or ${DEFAULT_CADDY_HOSTS} for Caddy, unless --https is given)
  --https LIST     numbers of hosts that each have a certificate (default: ${DEFAULT_HTTPS_HOSTS}, unless --hosts is given)
  --rounds 3       trials of each proxy and number of hosts, interleaved; the results are medians
  --timeout 60     seconds to wait for a route before reporting a timeout
  --logs DIR       save the stderr of each trial's proxy and renderer in this directory`;

const TRIAL_MAIN = new URL('trial-main.js', import.meta.url);
/** A trial has at most this many waits that --timeout limits. */
const WAITS_MAX = 18;
/** Covers the rest of a trial: starting the store, registering the hosts and the load. */
const TRIAL_OVERHEAD_MS = 180_000;

interface Plan {
  readonly series: readonly Omit<ProxyRounds, 'rounds'>[];
  readonly rounds: number;
  readonly timeoutMs: number;
  readonly logDirectory: string | undefined;
}

export async function benchRoutes(args: string[]): Promise<void> {
  let plan: Plan | undefined;
  try {
    plan = planTrials(args);
  } catch (error) {
    console.error((error as Error).message);
    process.exitCode = 2;
    return;
  }
  if (plan === undefined) return console.log(help);
  const all = await runTrials(plan);
  console.log(`\nMedians of ${plan.rounds} ${plan.rounds === 1 ? 'round' : 'rounds'}:\n\n${formatReport(all)}`);
  const failures = all.flatMap(({ rounds }) => rounds).flatMap((result) => result.failures);
  if (failures.some(({ kind }) => kind === 'error')) process.exitCode = 1;
}

/** Returns undefined for --help. */
function planTrials(args: string[]): Plan | undefined {
  const { values } = parseArgs({
    args,
    options: {
      proxies: { type: 'string' },
      hosts: { type: 'string' },
      https: { type: 'string' },
      rounds: { type: 'string', default: '3' },
      timeout: { type: 'string', default: '60' },
      logs: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return undefined;
  const proxies = parseNames('--proxies', values.proxies, PROXIES);
  const subjects = proxies.map((proxy) => {
    const defaults = { hosts: proxy === 'caddy' ? DEFAULT_CADDY_HOSTS : DEFAULT_HOSTS, https: DEFAULT_HTTPS_HOSTS };
    const lists = (values.hosts ?? values.https) === undefined ? defaults : values;
    const sizes = (['hosts', 'https'] as const).flatMap((flag) =>
      parseHosts(`--${flag}`, lists[flag]).map((hosts) => ({ hosts, https: flag === 'https' })),
    );
    return { proxy, sizes };
  });
  const rounds = parseCount('--rounds', values.rounds);
  const timeoutMs = parseCount('--timeout', values.timeout) * 1000;
  const unmetRequirement = findUnmetRequirement(['ip', 'wrk', 'openssl', 'nginx', ...proxies]);
  if (unmetRequirement !== undefined) throw new Error(unmetRequirement);
  if (values.logs !== undefined) mkdirSync(values.logs, { recursive: true });
  const series = subjects.flatMap(({ proxy, sizes }) => {
    const version = readVersion(proxy);
    return sizes.map((size) => ({ proxy, version, ...size }));
  });
  return { series, rounds, timeoutMs, logDirectory: values.logs };
}

function parseHosts(flag: string, list: string | undefined): number[] {
  return [...new Set(list?.split(','))].map((text) => parseCount(flag, text)).sort((a, b) => a - b);
}

function readVersion(proxy: RoutingProxyName): string {
  const flag = proxy === 'nginx' || proxy === 'haproxy' ? '-v' : 'version';
  const { stdout, stderr } = spawnSync(proxy, [flag], { env: SANDBOX_ENV, encoding: 'utf8' });
  return /\d+\.\d+\.\d+/.exec(stdout + stderr)?.[0] ?? '(unknown version)';
}

/** Each round runs every trial once, so that a slow period on the host affects all of them. */
async function runTrials(plan: Plan): Promise<ProxyRounds[]> {
  const { timeoutMs, logDirectory } = plan;
  const all = plan.series.map((series) => ({ ...series, rounds: [] as RoutingResult[] }));
  const total = all.length * plan.rounds;
  const startMs = performance.now();
  let finished = 0;
  console.log(`Trials to run, one at a time: ${total}\n`);
  for (let round = 1; round <= plan.rounds; round++) {
    for (const series of all) {
      const { proxy, hosts, https } = series;
      const logName = `${proxy}-${hosts}${https ? '-https' : ''}-${round}.log`;
      const logFile = logDirectory === undefined ? undefined : resolve(logDirectory, logName);
      const result = await runTrial({ proxy, hosts, https, timeoutMs, logFile });
      series.rounds.push(result);
      const seconds = Math.round((performance.now() - startMs) / 1000);
      console.log(`[${++finished}/${total}, ${seconds} s] ${formatProgress(series, result)}`);
    }
  }
  return all;
}

function runTrial(trial: RoutingTrial): Promise<RoutingResult> {
  return runInSandbox<RoutingResult>(TRIAL_MAIN, trial, WAITS_MAX * trial.timeoutMs + TRIAL_OVERHEAD_MS).catch(
    ({ message }: Error): RoutingResult => ({ metrics: {}, failures: [{ kind: 'error', message }] }),
  );
}
