/**
 * The `check perf` and `check datascale` commands. Each runs a fixed workload, checks the results against etcdctl's
 * thresholds, and deletes the keys it wrote.
 */

import { randomBytes } from 'node:crypto';
import type { Command } from 'commander';
import type { Client } from '../../../client/index.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { textToBytes } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { toPrefixRange } from '../../input/key-range.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { LatencyStats, RequestPacer } from './load.ts';
import { fetchResidentBytes } from './memory-metric.ts';

interface CheckFlags {
  load: string;
  prefix: string;
  autoCompact?: boolean;
  autoDefrag?: boolean;
}

interface PerfFlags extends CheckFlags {
  duration: number;
}

const LOAD_ALIASES: Readonly<Record<string, string>> = { small: 's', medium: 'm', large: 'l', xLarge: 'xl' };
/** Writes per second, and the number of clients that send them. */
const PERF_LOADS = {
  s: { rate: 150, clients: 50 },
  m: { rate: 1_000, clients: 200 },
  l: { rate: 8_000, clients: 500 },
  xl: { rate: 15_000, clients: 1_000 },
} as const;
/** Number of 1 KiB key-value pairs, and the number of clients that write them. */
const DATASCALE_LOADS = {
  s: { pairs: 10_000, clients: 50 },
  m: { pairs: 100_000, clients: 200 },
  l: { pairs: 1_000_000, clients: 500 },
  xl: { pairs: 3_000_000, clients: 1_000 },
} as const;
/** Clients share connections, because the check measures the server rather than the client. */
const CONNECTIONS_MAX = 10;
const SLOWEST_SECONDS_MAX = 0.5;
const STDDEV_SECONDS_MAX = 0.1;
const THROUGHPUT_RATIO_MIN = 0.9;
const CLEANUP_TIMEOUT_MS = 30_000;

export function addCheckCommands(program: Command, context: Context): void {
  const check = program.command('check').description('Checks cluster performance and memory usage');
  const addCommonOptions = (command: Command, prefix: string) =>
    allowBinaryArgs(command, { options: ['prefix'] })
      .option('--load <load>', 'workload size: s (small), m (medium), l (large) or xl (extra large)', 's')
      .option('--prefix <prefix>', 'prefix for the test keys', prefix)
      .option('--auto-compact', 'compact the store when done')
      .option('--auto-defrag', 'defragment the store when done');
  addCommonOptions(check.command('perf').description('Checks cluster performance'), '/etcdctl-check-perf/')
    .option('--duration <seconds>', 'duration of the load test', createIntegerParser('duration'), 60)
    .action((flags: PerfFlags) => checkPerf(context, flags));
  addCommonOptions(
    check.command('datascale').description('Checks how much memory a server uses for a given workload'),
    '/etcdctl-check-datascale/',
  ).action((flags: CheckFlags) => checkDatascale(context, flags));
}

function resolveLoad<T>(loads: Readonly<Record<string, T>>, name: string): T {
  const load = loads[LOAD_ALIASES[name] ?? name];
  if (load === undefined) throw new CommandError(`unknown load option ${name}`, Exit.BAD_FEATURE);
  return load;
}

async function assertPrefixEmpty(context: Context, prefix: string): Promise<void> {
  const { count } = await context.client.range({ ...toPrefixRange(prefix), count_only: true }, context.call);
  if (count === 0) return;
  const text = `prefix ${goQuote(prefix)} has keys. Delete with rosterctl del --prefix ${quoteShellWord(prefix)} first`;
  throw new CommandError(text, Exit.INVALID_INPUT);
}

async function withClients(context: Context, count: number, work: (clients: Client[]) => Promise<void>) {
  const clients = Array.from({ length: Math.min(count, CONNECTIONS_MAX) }, () => context.createClient());
  try {
    await work(clients);
  } finally {
    for (const client of clients) client.close();
  }
}

/** Runs `count` concurrent writers until `shouldContinue` returns false. */
async function runWriters(
  context: Context,
  clients: readonly Client[],
  count: number,
  { prefix, keyBytes, valueBytes }: { prefix: string; keyBytes: number; valueBytes: number },
  shouldContinue: () => Promise<boolean>,
): Promise<LatencyStats> {
  const results = new LatencyStats();
  const value = Buffer.alloc(valueBytes);
  const writer = async (client: Client): Promise<void> => {
    while ((await shouldContinue()) && !context.io.signal.aborted) {
      const key = Buffer.alloc(keyBytes);
      randomBytes(9).copy(key);
      const started = performance.now();
      const error = await client.put(Buffer.concat([textToBytes(prefix), key]), value, context.call).then(
        () => undefined,
        (reason: Error) => reason.message,
      );
      results.add((performance.now() - started) / 1_000, error);
    }
  };
  await Promise.all(Array.from({ length: count }, (_, i) => writer(clients[i % clients.length]!)));
  return results;
}

async function cleanUp(context: Context, { prefix, autoCompact, autoDefrag }: CheckFlags): Promise<void> {
  const { client, call, globals } = context;
  const { header } = await client.delete(textToBytes(prefix), { prefix: true, timeoutMs: CLEANUP_TIMEOUT_MS, ...call });
  if (autoCompact) {
    await client.compact(header?.revision ?? 0, { physical: true, timeoutMs: CLEANUP_TIMEOUT_MS, ...call });
    context.print(`Compacted with revision ${header?.revision ?? 0}`);
  }
  for (const endpoint of autoDefrag ? globals.endpoints : []) {
    await client.call(rpcs.defragment, {}, { endpoint, timeoutMs: CLEANUP_TIMEOUT_MS, ...call });
    context.print(`Defragmented ${goQuote(endpoint)}`);
  }
}

async function checkPerf(context: Context, flags: PerfFlags): Promise<void> {
  const { rate, clients: count } = resolveLoad(PERF_LOADS, flags.load);
  await assertPrefixEmpty(context, flags.prefix);
  await withClients(context, count, async (clients) => {
    const bar = new ProgressBar(context.io.stderr, 'writing');
    const pace = new RequestPacer(rate, flags.duration);
    const seconds = (value: number) => `${Math.round(value)}s`;
    const results = await runWriters(
      context,
      clients,
      count,
      { prefix: flags.prefix, keyBytes: 256, valueBytes: 1024 },
      () => {
        bar.show(pace.elapsedSeconds, flags.duration, seconds);
        return pace.next(context.io.signal);
      },
    );
    const { elapsedSeconds } = pace;
    bar.end();
    await cleanUp(context, flags);
    const passed = [
      reportErrors(context, results),
      reportThroughput(context, results.count / elapsedSeconds, rate),
      reportLatency(
        context,
        results.slowest,
        SLOWEST_SECONDS_MAX,
        'Slowest request took',
        'Slowest request took too long:',
      ),
      reportLatency(context, results.stddev, STDDEV_SECONDS_MAX, 'Stddev is', 'Stddev too high:'),
    ];
    const ok = passed.every(Boolean);
    context.print(ok ? 'PASS' : 'FAIL');
    if (!ok) throw new CommandError('');
  });
}

function reportErrors(context: Context, { errors }: LatencyStats): boolean {
  if (errors.size === 0) return true;
  context.print('FAIL: too many errors');
  for (const [text, times] of errors) context.print(`FAIL: ERROR(${text}) -> ${times}`);
  return false;
}

function reportThroughput(context: Context, rate: number, targetRate: number): boolean {
  const ok = rate / targetRate > THROUGHPUT_RATIO_MIN;
  const rounded = Math.floor(rate) + 1;
  context.print(ok ? `PASS: Throughput is ${rounded} writes/s` : `FAIL: Throughput too low: ${rounded} writes/s`);
  return ok;
}

function reportLatency(
  context: Context,
  seconds: number,
  limit: number,
  passLabel: string,
  failLabel: string,
): boolean {
  const ok = seconds <= limit;
  context.print(ok ? `PASS: ${passLabel} ${seconds.toFixed(6)}s` : `${failLabel} ${seconds.toFixed(6)}s`);
  return ok;
}

async function checkDatascale(context: Context, flags: CheckFlags): Promise<void> {
  const { pairs, clients: count } = resolveLoad(DATASCALE_LOADS, flags.load);
  await assertPrefixEmpty(context, flags.prefix);
  const before = await fetchResidentBytes(context);
  context.print(
    `Start data scale check for work load [${pairs} key-value pairs, 1024 bytes per key-value, ${count} concurrent clients].`,
  );
  await withClients(context, count, async (clients) => {
    const bar = new ProgressBar(context.io.stderr, 'writing');
    let sent = 0;
    const results = await runWriters(
      context,
      clients,
      count,
      { prefix: flags.prefix, keyBytes: 512, valueBytes: 512 },
      async () => {
        bar.show(sent, pairs, String);
        return sent++ < pairs;
      },
    );
    bar.end();
    const after = await fetchResidentBytes(context);
    await cleanUp(context, flags);
    if (!reportErrors(context, results)) throw new CommandError('');
    const megabytes = ((after - before) / (1024 * 1024)).toFixed(2);
    context.print(`PASS: Approximate system memory used : ${megabytes} MB.`);
  });
}
