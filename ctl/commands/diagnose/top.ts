/**
 * The `top` command: shows each member's current load, computed from consecutive samples of its status and metrics.
 * Refreshes in place on a terminal.
 */
import type { Command } from 'commander';
import { formatTableLines } from '../../../core/util/text-table.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { fetchText } from '../../connection/http.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { resolveEndpoints } from '../../etcdctl/v3/endpoint.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { humanizeBytes } from '../../output/text.ts';

interface TopFlags {
  interval: string;
  count: number;
  cluster?: boolean;
}

interface MemberSample {
  atMs: number;
  role: string;
  version: string;
  dbBytes: number;
  raftIndex: number;
  /** Server counters by name. Empty if the server exposes no metrics. */
  totals: ReadonlyMap<string, number>;
}

const INTERVAL_MS_MIN = 100;

export function addTopCommand(program: Command, context: Context): void {
  program
    .command('top')
    .description('Shows the live load on each member')
    .option('--cluster', 'use all endpoints from the cluster member list')
    .option('--interval <duration>', 'interval between updates', '2s')
    .option('--count <n>', 'number of updates; 0 for no limit', createIntegerParser('count'), 0)
    .addHelpText('after', '\nExample:\n  $ rosterctl top --cluster --interval 1s')
    .action((flags: TopFlags) => top(context, flags));
}

async function top(context: Context, flags: TopFlags): Promise<void> {
  const interval = parseDuration(flags.interval);
  if (interval === undefined || interval < INTERVAL_MS_MIN) {
    throw new CommandError(
      `--interval must be a duration of at least ${INTERVAL_MS_MIN}ms, such as 2s`,
      Exit.BAD_ARGUMENTS,
    );
  }
  const { format } = context.globals;
  if (!['simple', 'table', 'json'].includes(format)) throw unsupportedFormatError(format);
  const endpoints = await resolveEndpoints(context, flags.cluster === true);
  context.stopWhenOutputCloses();
  const { signal, stdout } = context.io;
  let previous = await sampleMembers(context, endpoints);
  for (let shown = 1; !signal.aborted; shown++) {
    await sleep(interval, signal);
    if (signal.aborted) break;
    const current = await sampleMembers(context, endpoints);
    const rows = endpoints.map((endpoint) => formatRow(endpoint, previous.get(endpoint), current.get(endpoint)));
    previous = current;
    if (format === 'json')
      context.print(JSON.stringify(rows.map((row) => Object.fromEntries(row.map((cell, i) => [COLUMNS[i], cell])))));
    else {
      const clear = (stdout as { isTTY?: boolean }).isTTY === true ? '\x1b[H\x1b[J' : '';
      stdout.write(`${clear}${formatTableLines(COLUMNS, rows).join('\n')}\n`);
    }
    if (shown === flags.count) return;
  }
  context.exitCode = Exit.OK;
}

const COLUMNS = ['endpoint', 'role', 'version', 'db size', 'entries/s', 'requests/s', 'in/s', 'out/s', 'watchers'];

async function sampleMembers(
  context: Context,
  endpoints: readonly string[],
): Promise<Map<string, MemberSample | string>> {
  const samples = await Promise.all(
    endpoints.map((endpoint) => sampleMember(context, endpoint).catch((error: Error) => error.message)),
  );
  return new Map(endpoints.map((endpoint, i) => [endpoint, samples[i]!]));
}

async function sampleMember(context: Context, endpoint: string): Promise<MemberSample> {
  const status = await context.client.status(endpoint, context.call);
  const text = await fetchText(context, endpoint, '/metrics').catch(() => '');
  const role = status.isLearner ? 'learner' : status.leader === status.header?.member_id ? 'leader' : 'follower';
  return {
    atMs: performance.now(),
    role: status.leader === 0n ? 'no leader' : role,
    version: status.version,
    dbBytes: status.dbSize,
    raftIndex: status.raftIndex,
    totals: parseTotals(text),
  };
}

const METRICS: Readonly<Record<string, RegExp>> = {
  requests: /^grpc_server_started_total(?:\{.*\})? (\S+)$/gm,
  received: /^etcd_network_client_grpc_received_bytes_total (\S+)$/gm,
  sent: /^etcd_network_client_grpc_sent_bytes_total (\S+)$/gm,
  watchers: /^etcd_debugging_mvcc_watcher_total (\S+)$/gm,
};

function parseTotals(text: string): Map<string, number> {
  const totals = new Map<string, number>();
  for (const [name, pattern] of Object.entries(METRICS)) {
    const numbers = [...text.matchAll(pattern)].map((match) => Number(match[1]));
    if (numbers.length > 0)
      totals.set(
        name,
        numbers.reduce((sum, value) => sum + value, 0),
      );
  }
  return totals;
}

function formatRow(
  endpoint: string,
  previous: MemberSample | string | undefined,
  current: MemberSample | string | undefined,
): string[] {
  if (current === undefined || typeof current === 'string')
    return [endpoint, 'unreachable', '', '', '', '', '', '', ''];
  const baseline = previous === undefined || typeof previous === 'string' ? current : previous;
  const seconds = Math.max((current.atMs - baseline.atMs) / 1_000, 0.001);
  const rate = (value: number, old: number) => Math.max(value - old, 0) / seconds;
  const formatRate = (name: string, format: (value: number) => string) => {
    const value = current.totals.get(name);
    return value === undefined ? '-' : format(rate(value, baseline.totals.get(name) ?? value));
  };
  const formatInteger = (value: number) => String(Math.round(value));
  const formatBytes = (value: number) => humanizeBytes(Math.round(value));
  return [
    endpoint,
    current.role,
    current.version,
    humanizeBytes(current.dbBytes),
    formatInteger(rate(current.raftIndex, baseline.raftIndex)),
    formatRate('requests', formatInteger),
    formatRate('received', formatBytes),
    formatRate('sent', formatBytes),
    current.totals.has('watchers') ? formatInteger(current.totals.get('watchers')!) : '-',
  ];
}
