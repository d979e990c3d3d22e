/** The `endpoint status|health|hashkv` commands. If one endpoint fails, results from the others are still shown. */

import type { Command } from 'commander';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { AlarmType, HashKVResponse, StatusResponse } from '../../../core/wire/messages.ts';
import { formatGoDuration } from '../../../lib/flags/duration.ts';
import { alreadyReportedError, CommandError, type Context } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { formatFieldLine, formatHeaderFields, formatQuotedField } from '../../output/fields.ts';
import { toGoJson, toGoJsonString } from '../../output/go-json.ts';
import { printListing } from '../../output/print.ts';
import { formatShortHexId, humanizeBytes } from '../../output/text.ts';
import { explainHashMismatch, fetchMemberVersion } from './hash-mismatch.ts';

export function addEndpointCommands(program: Command, context: Context): void {
  const endpoint = program.command('endpoint').description('Checks the status, health and KV hash of endpoints');
  const cluster = ['--cluster', 'use all endpoints from the cluster member list'] as const;
  endpoint
    .command('health')
    .description('Checks the health of each endpoint in --endpoints')
    .option(...cluster)
    .action((flags: { cluster?: boolean }) => checkHealth(context, flags.cluster === true));
  endpoint
    .command('status')
    .description('Shows the status of each endpoint in --endpoints')
    .option(...cluster)
    .addHelpText('after', '\nExample:\n  $ rosterctl endpoint status --cluster -w table')
    .action((flags: { cluster?: boolean }) => showStatus(context, flags.cluster === true));
  endpoint
    .command('hashkv')
    .description('Prints the KV history hash for each endpoint in --endpoints')
    .option(...cluster)
    .option('--rev <n>', 'maximum revision to hash (default: latest revision)', createIntegerParser('rev'), 0)
    .action((flags: { cluster?: boolean; rev: number }) => showKvHashes(context, flags.cluster === true, flags.rev));
}

/** Returns the --endpoints list or, with --cluster, the members' advertised client URLs. */
export async function resolveEndpoints(context: Context, cluster: boolean): Promise<string[]> {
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

interface EndpointResult<T> {
  endpoint: string;
  answer: T;
}

/**
 * Queries all endpoints and returns the results in endpoint order. Warns about each failure and returns the last error
 * as `failed`.
 */
async function queryEndpoints<T>(
  context: Context,
  cluster: boolean,
  label: string,
  query: (endpoint: string) => Promise<T>,
): Promise<{ answers: EndpointResult<T>[]; lastError: Error | undefined }> {
  const endpoints = await resolveEndpoints(context, cluster);
  const settled = await Promise.allSettled(endpoints.map(query));
  const answers: EndpointResult<T>[] = [];
  let failed: Error | undefined;
  for (const [i, outcome] of settled.entries()) {
    const endpoint = endpoints[i]!;
    if (outcome.status === 'fulfilled') answers.push({ endpoint, answer: outcome.value });
    else {
      failed = outcome.reason as Error;
      context.warn(`Failed to get the ${label} of endpoint ${endpoint} (${failed.message})`);
    }
  }
  return { answers, lastError: failed };
}

async function showStatus(context: Context, cluster: boolean): Promise<void> {
  const { answers, lastError } = await queryEndpoints(context, cluster, 'status', (endpoint) =>
    context.client.status(endpoint, context.call),
  );
  printListing(context, {
    head: [...STATUS_COLUMNS, 'release'],
    rows: answers.map((one) => [...formatStatusRow(one), formatVersion(one.answer)]),
    simple: () => {
      for (const one of answers) context.print(formatStatusRow(one).join(', '));
    },
    fields: () => answers.flatMap(formatStatusFields),
    json: () => formatResultsJson(answers, ({ answer }) => `"Status":${toGoJson(StatusResponse, answer)}`),
  });
  if (lastError !== undefined) throw alreadyReportedError(lastError);
}

function formatResultsJson<T>(
  answers: readonly EndpointResult<T>[],
  formatField: (item: EndpointResult<T>) => string,
): string {
  return `[${answers.map((item) => `{"Endpoint":${toGoJsonString(item.endpoint)},${formatField(item)}}`).join(',')}]`;
}

const STATUS_COLUMNS = [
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

function formatStatusRow({ endpoint, answer: status }: EndpointResult<StatusResponse>): string[] {
  const unused = status.dbSize === 0 ? 0 : 100 - Math.floor((status.dbSizeInUse * 100) / status.dbSize);
  return [
    endpoint,
    formatShortHexId(status.header?.member_id ?? 0n),
    status.version,
    status.storageVersion,
    humanizeBytes(status.dbSize),
    humanizeBytes(status.dbSizeInUse),
    `${unused}%`,
    humanizeBytes(status.dbSizeQuota),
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

function formatStatusFields({ endpoint, answer: status }: EndpointResult<StatusResponse>): string[] {
  return [
    ...formatHeaderFields(status.header),
    formatQuotedField('Version', status.version),
    formatQuotedField('StorageVersion', status.storageVersion),
    formatFieldLine('DBSize', status.dbSize),
    formatFieldLine('DBSizeInUse', status.dbSizeInUse),
    formatFieldLine('DBSizeQuota', status.dbSizeQuota),
    formatFieldLine('Leader', status.leader),
    formatFieldLine('IsLearner', status.isLearner),
    formatFieldLine('RaftIndex', status.raftIndex),
    formatFieldLine('RaftTerm', status.raftTerm),
    formatFieldLine('RaftAppliedIndex', status.raftAppliedIndex),
    formatFieldLine('Errors', `[${status.errors.join(' ')}]`),
    formatQuotedField('Endpoint', endpoint),
    formatQuotedField('DowngradeTargetVersion', status.downgradeInfo?.targetVersion ?? ''),
    formatFieldLine('DowngradeEnabled', status.downgradeInfo?.enabled ?? false),
    ...formatVersionFields(status),
    '',
  ];
}

/** Formats the Roster version and commit. Returns `-` for etcd. */
function formatVersion({ roster }: StatusResponse): string {
  if (roster === undefined) return '-';
  return roster.commit === '' ? roster.release : `${roster.release} (${roster.commit})`;
}

function formatVersionFields({ roster }: StatusResponse): string[] {
  if (roster === undefined) return [];
  return [formatQuotedField('Release', roster.release), formatQuotedField('Commit', roster.commit)];
}

async function showKvHashes(context: Context, cluster: boolean, revision: number): Promise<void> {
  const { answers, lastError } = await queryEndpoints(context, cluster, 'hash', (endpoint) =>
    context.client.call(rpcs.hashKv, { revision }, { endpoint, ...context.call }),
  );
  printListing(context, {
    head: ['endpoint', 'hash', 'hash_revision'],
    rows: answers.map(({ endpoint, answer }) => [endpoint, String(answer.hash), String(answer.hash_revision)]),
    fields: () =>
      answers.flatMap(({ endpoint, answer }) => [
        ...formatHeaderFields(answer.header),
        formatQuotedField('Endpoint', endpoint),
        formatFieldLine('Hash', answer.hash),
        formatFieldLine('HashRevision', answer.hash_revision),
        '',
      ]),
    json: () => formatResultsJson(answers, ({ answer }) => `"HashKV":${toGoJson(HashKVResponse, answer)}`),
  });
  const explanation = await explainHashMismatch(answers, (endpoint) => fetchMemberVersion(context, endpoint));
  if (explanation !== undefined) context.warn(`hint: ${explanation}`);
  if (lastError !== undefined) throw lastError;
}

interface Health {
  endpoint: string;
  took: string;
  problem: string | undefined;
}

async function checkHealth(context: Context, cluster: boolean): Promise<void> {
  const endpoints = await resolveEndpoints(context, cluster);
  const results = await Promise.all(
    endpoints.map(async (endpoint): Promise<Health> => {
      const started = performance.now();
      const problem = await findHealthProblem(context, endpoint);
      return { endpoint, problem, took: formatGoDuration(performance.now() - started) };
    }),
  );
  printListing(context, {
    head: ['endpoint', 'health', 'took', 'error'],
    rows: results.map(({ endpoint, took, problem }) => [endpoint, String(problem === undefined), took, problem ?? '']),
    fields: () => results.flatMap(formatHealthFields),
    json: () => `[${results.map(formatHealthJson).join(',')}]`,
    simple: () => {
      for (const result of results) printHealth(context, result);
    },
  });
  if (results.every(({ problem }) => problem === undefined)) return;
  const unhealthy = new CommandError('unhealthy cluster');
  unhealthy.hint = 'run rosterctl doctor to diagnose the problem';
  throw unhealthy;
}

function printHealth(context: Context, { endpoint, took, problem }: Health): void {
  if (problem === undefined) {
    context.print(`${endpoint} is healthy: successfully committed proposal: took = ${took}`);
  } else context.warn(`${endpoint} is unhealthy: failed to commit proposal: ${problem}`);
}

function formatHealthFields({ endpoint, took, problem }: Health): string[] {
  return [
    formatQuotedField('Endpoint', endpoint),
    formatFieldLine('Health', problem === undefined),
    formatFieldLine('Took', took),
    formatFieldLine('Error', problem ?? ''),
    '',
  ];
}

function formatHealthJson({ endpoint, took, problem }: Health): string {
  const error = problem === undefined ? '' : `,"error":${toGoJsonString(problem)}`;
  return `{"endpoint":${toGoJsonString(endpoint)},"health":${problem === undefined},"took":"${took}"${error}}`;
}

/**
 * Returns the reason an endpoint is unhealthy (a failed linearizable read or an active alarm), or undefined if it is
 * healthy.
 */
async function findHealthProblem(context: Context, endpoint: string): Promise<string | undefined> {
  const options = { endpoint, ...context.call };
  try {
    await context.client.get('health', options);
  } catch (error) {
    // "Permission denied" is as good as a successful read: the request went through consensus.
    if (!(error instanceof RosterError) || error.code !== 'PermissionDenied') return (error as Error).message;
  }
  try {
    const raised = (await context.client.alarms(options)).map(({ alarm }) => formatAlarmType(alarm));
    return raised.length === 0 ? undefined : `Active Alarm(s): ${raised.join(' ')} `;
  } catch {
    return 'Unable to fetch the alarm list';
  }
}

/** Returns NOSPACE, CORRUPT, or the numeric value for an unknown alarm type. */
export function formatAlarmType(alarm: number): string {
  return ALARM_NAMES.get(alarm) ?? String(alarm);
}

const ALARM_NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(AlarmType.values).map(([name, number]) => [number, name]),
);
