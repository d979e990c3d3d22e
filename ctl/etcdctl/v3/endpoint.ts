/** The `endpoint status|health|hashkv` commands. If one endpoint fails, results from the others are still shown. */
import type { Command } from 'commander';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { AlarmType, HashKVResponse, StatusResponse } from '../../../core/wire/messages.ts';
import { CommandError, type Context, toldAlready } from '../../context/context.ts';
import { goDuration } from '../../input/go-text.ts';
import { integer } from '../../input/numbers.ts';
import { fieldLine, headerLines, quotedLine } from '../../output/fields.ts';
import { goJson, goString } from '../../output/go-json.ts';
import { printListing } from '../../output/print.ts';
import { humanBytes, shortHexId } from '../../output/text.ts';
import { incomparable, releaseOf } from './hash-notes.ts';

export function addEndpointCommands(program: Command, context: Context): void {
  const endpoint = program.command('endpoint').description('Checks the status, health and KV hash of endpoints');
  const cluster = ['--cluster', 'use all endpoints from the cluster member list'] as const;
  endpoint
    .command('health')
    .description('Checks the health of each endpoint in --endpoints')
    .option(...cluster)
    .action((flags: { cluster?: boolean }) => health(context, flags.cluster === true));
  endpoint
    .command('status')
    .description('Shows the status of each endpoint in --endpoints')
    .option(...cluster)
    .addHelpText('after', '\nExample:\n  $ rosterctl endpoint status --cluster -w table')
    .action((flags: { cluster?: boolean }) => status(context, flags.cluster === true));
  endpoint
    .command('hashkv')
    .description('Prints the KV history hash for each endpoint in --endpoints')
    .option(...cluster)
    .option('--rev <n>', 'maximum revision to hash (default: latest revision)', integer('rev'), 0)
    .action((flags: { cluster?: boolean; rev: number }) => hashKv(context, flags.cluster === true, flags.rev));
}

/** Returns the --endpoints list or, with --cluster, the members' advertised client URLs. */
export async function endpointsOf(context: Context, cluster: boolean): Promise<string[]> {
  if (!cluster) return context.globals.endpoints;
  try {
    const { members } = await context.client.memberList(context.call);
    return [...new Set(members.flatMap((member) => member.clientURLs))];
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    const failure = new CommandError(`failed to fetch endpoints from etcd cluster member list: ${error.message}`);
    failure.cause = error;
    throw failure;
  }
}

interface Answered<T> {
  endpoint: string;
  answer: T;
}

/**
 * Queries all endpoints and returns the results in endpoint order. Warns about each failure and returns the last error
 * as `failed`.
 */
async function askAll<T>(
  context: Context,
  cluster: boolean,
  what: string,
  ask: (endpoint: string) => Promise<T>,
): Promise<{ answers: Answered<T>[]; failed: Error | undefined }> {
  const endpoints = await endpointsOf(context, cluster);
  const settled = await Promise.allSettled(endpoints.map(ask));
  const answers: Answered<T>[] = [];
  let failed: Error | undefined;
  for (const [i, outcome] of settled.entries()) {
    const endpoint = endpoints[i]!;
    if (outcome.status === 'fulfilled') answers.push({ endpoint, answer: outcome.value });
    else {
      failed = outcome.reason as Error;
      context.warn(`Failed to get the ${what} of endpoint ${endpoint} (${failed.message})`);
    }
  }
  return { answers, failed };
}

async function status(context: Context, cluster: boolean): Promise<void> {
  const { answers, failed } = await askAll(context, cluster, 'status', (endpoint) =>
    context.client.status(endpoint, context.call),
  );
  printListing(context, {
    head: [...STATUS_HEAD, 'release'],
    rows: answers.map((one) => [...statusRow(one), releaseText(one.answer)]),
    simple: () => {
      for (const one of answers) context.print(statusRow(one).join(', '));
    },
    fields: () => answers.flatMap(statusLines),
    json: () => listJson(answers, ({ answer }) => `"Status":${goJson(StatusResponse, answer)}`),
  });
  if (failed !== undefined) throw toldAlready(failed);
}

function listJson<T>(answers: readonly Answered<T>[], member: (item: Answered<T>) => string): string {
  return `[${answers.map((item) => `{"Endpoint":${goString(item.endpoint)},${member(item)}}`).join(',')}]`;
}

const STATUS_HEAD = [
  'endpoint',
  'ID',
  'version',
  'storage version',
  'db size',
  'in use',
  'percentage not in use',
  'quota',
  'is leader',
  'is learner',
  'raft term',
  'raft index',
  'raft applied index',
  'errors',
  'downgrade target version',
  'downgrade enabled',
];

function statusRow({ endpoint, answer: status }: Answered<StatusResponse>): string[] {
  const unused = status.dbSize === 0 ? 0 : 100 - Math.floor((status.dbSizeInUse * 100) / status.dbSize);
  return [
    endpoint,
    shortHexId(status.header?.member_id ?? 0n),
    status.version,
    status.storageVersion,
    humanBytes(status.dbSize),
    humanBytes(status.dbSizeInUse),
    `${unused}%`,
    humanBytes(status.dbSizeQuota),
    String(status.leader === status.header?.member_id),
    String(status.isLearner),
    String(status.raftTerm),
    String(status.raftIndex),
    String(status.raftAppliedIndex),
    status.errors.join(', '),
    status.downgradeInfo?.targetVersion ?? '',
    String(status.downgradeInfo?.enabled ?? false),
  ];
}

function statusLines({ endpoint, answer: status }: Answered<StatusResponse>): string[] {
  return [
    ...headerLines(status.header),
    quotedLine('Version', status.version),
    quotedLine('StorageVersion', status.storageVersion),
    fieldLine('DBSize', status.dbSize),
    fieldLine('DBSizeInUse', status.dbSizeInUse),
    fieldLine('DBSizeQuota', status.dbSizeQuota),
    fieldLine('Leader', status.leader),
    fieldLine('IsLearner', status.isLearner),
    fieldLine('RaftIndex', status.raftIndex),
    fieldLine('RaftTerm', status.raftTerm),
    fieldLine('RaftAppliedIndex', status.raftAppliedIndex),
    fieldLine('Errors', `[${status.errors.join(' ')}]`),
    quotedLine('Endpoint', endpoint),
    quotedLine('DowngradeTargetVersion', status.downgradeInfo?.targetVersion ?? ''),
    fieldLine('DowngradeEnabled', status.downgradeInfo?.enabled ?? false),
    ...releaseLines(status),
    '',
  ];
}

/** Formats the Roster version and commit. Returns `-` for etcd and Roster 0.1.0. */
function releaseText({ roster }: StatusResponse): string {
  if (roster === undefined) return '-';
  return roster.commit === '' ? roster.release : `${roster.release} (${roster.commit})`;
}

function releaseLines({ roster }: StatusResponse): string[] {
  if (roster === undefined) return [];
  return [quotedLine('Release', roster.release), quotedLine('Commit', roster.commit)];
}

async function hashKv(context: Context, cluster: boolean, revision: number): Promise<void> {
  const { answers, failed } = await askAll(context, cluster, 'hash', (endpoint) =>
    context.client.call(rpcs.hashKv, { revision }, { endpoint, ...context.call }),
  );
  printListing(context, {
    head: ['endpoint', 'hash', 'hash_revision'],
    rows: answers.map(({ endpoint, answer }) => [endpoint, String(answer.hash), String(answer.hash_revision)]),
    fields: () =>
      answers.flatMap(({ endpoint, answer }) => [
        ...headerLines(answer.header),
        quotedLine('Endpoint', endpoint),
        fieldLine('Hash', answer.hash),
        fieldLine('HashRevision', answer.hash_revision),
        '',
      ]),
    json: () => listJson(answers, ({ answer }) => `"HashKV":${goJson(HashKVResponse, answer)}`),
  });
  const why = await incomparable(answers, (endpoint) => releaseOf(context, endpoint));
  if (why !== undefined) context.warn(`hint: ${why}`);
  if (failed !== undefined) throw failed;
}

interface Health {
  endpoint: string;
  took: string;
  problem: string | undefined;
}

async function health(context: Context, cluster: boolean): Promise<void> {
  const endpoints = await endpointsOf(context, cluster);
  const found = await Promise.all(
    endpoints.map(async (endpoint): Promise<Health> => {
      const started = performance.now();
      const problem = await problemOf(context, endpoint);
      return { endpoint, problem, took: goDuration(performance.now() - started) };
    }),
  );
  printListing(context, {
    head: ['endpoint', 'health', 'took', 'error'],
    rows: found.map(({ endpoint, took, problem }) => [endpoint, String(problem === undefined), took, problem ?? '']),
    fields: () => found.flatMap(healthLines),
    json: () => `[${found.map(healthJson).join(',')}]`,
    simple: () => {
      for (const one of found) tellHealth(context, one);
    },
  });
  if (found.every(({ problem }) => problem === undefined)) return;
  const unhealthy = new CommandError('unhealthy cluster');
  unhealthy.hint = 'run rosterctl doctor to diagnose the problem';
  throw unhealthy;
}

function tellHealth(context: Context, { endpoint, took, problem }: Health): void {
  if (problem === undefined) {
    context.print(`${endpoint} is healthy: successfully committed proposal: took = ${took}`);
  } else context.warn(`${endpoint} is unhealthy: failed to commit proposal: ${problem}`);
}

function healthLines({ endpoint, took, problem }: Health): string[] {
  return [
    quotedLine('Endpoint', endpoint),
    fieldLine('Health', problem === undefined),
    fieldLine('Took', took),
    fieldLine('Error', problem ?? ''),
    '',
  ];
}

function healthJson({ endpoint, took, problem }: Health): string {
  const error = problem === undefined ? '' : `,"error":${goString(problem)}`;
  return `{"endpoint":${goString(endpoint)},"health":${problem === undefined},"took":"${took}"${error}}`;
}

/**
 * Returns the reason an endpoint is unhealthy (a failed linearizable read or an active alarm), or undefined if it is
 * healthy.
 */
async function problemOf(context: Context, endpoint: string): Promise<string | undefined> {
  const options = { endpoint, ...context.call };
  try {
    await context.client.get('health', options);
  } catch (error) {
    // "Permission denied" is as good as a successful read: the request went through consensus.
    if (!(error instanceof RosterError) || error.code !== 'PermissionDenied') return (error as Error).message;
  }
  try {
    const raised = (await context.client.alarms(options)).map(({ alarm }) => alarmName(alarm));
    return raised.length === 0 ? undefined : `Active Alarm(s): ${raised.join(' ')} `;
  } catch {
    return 'Unable to fetch the alarm list';
  }
}

/** Returns NOSPACE, CORRUPT, or the numeric value for an unknown alarm type. */
export function alarmName(alarm: number): string {
  return ALARMS.get(alarm) ?? String(alarm);
}

const ALARMS: ReadonlyMap<number, string> = new Map(
  Object.entries(AlarmType.values).map(([name, number]) => [number, name]),
);
