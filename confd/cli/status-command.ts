/** `roster confd status`: prints the status of a running renderer as a table. */
import { request } from 'node:http';
import { UsageError } from '../../core/util/usage-error.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { parseListenFlag, readSettings } from './settings.ts';
import type { StatusReport } from './status-report.ts';

const RESPONSE_TIMEOUT_MS = 5_000;
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

export const STATUS_HELP = `usage: roster confd status [--listen ADDRESS] [--json]

Shows the state of each file of a running renderer. ADDRESS is the renderer's
--listen address. Exits with code 1 if anything has failed or halted, the keys
may be out of date, or the renderer is unreachable.
`;

function fetchStatus(address: string): Promise<StatusReport> {
  const parsed = parseListenFlag(address);
  const target = 'path' in parsed ? { socketPath: parsed.path } : parsed;
  return new Promise((resolve, reject) => {
    const statusRequest = request({ ...target, path: '/status', timeout: RESPONSE_TIMEOUT_MS }, (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk);
        size += chunk.length;
        if (size > RESPONSE_BYTES_MAX) statusRequest.destroy(new Error('the response is too large'));
      });
      response.on('end', () => {
        try {
          resolve(JSON.parse(Buffer.concat(chunks).toString('utf8')) as StatusReport);
        } catch {
          reject(
            new Error('the response is not a status report; another application may be listening on this address'),
          );
        }
      });
      response.on('error', reject);
    });
    statusRequest.on('timeout', () =>
      statusRequest.destroy(new Error(`no response within ${RESPONSE_TIMEOUT_MS / 1_000} s`)),
    );
    statusRequest.on('error', reject);
    statusRequest.end();
  });
}

function formatCountdown(untilMs: number, nowMs: number): string {
  return `in ${Math.max(0, Math.ceil((untilMs - nowMs) / 1_000))} s`;
}

function describeState(
  { state, rollout, rolloutBlocked }: StatusReport['resources'][number],
  isStale: boolean,
): string {
  if (rollout === 'halted') return 'halted';
  if (rolloutBlocked) return 'blocked';
  if (rollout === 'waiting' && state !== 'failed') return 'waiting for turn';
  return isStale && state === 'in sync' ? 'stale' : state;
}

/** Formats the report as a table. */
export function formatStatusTable({ resources, files, trouble, readers }: StatusReport, nowMs: number): string {
  const isStale = readers.renderer?.state === 'stale';
  const rows = resources.map((resource) => {
    const { dest, revision, nextRetryMs, error } = resource;
    const retry = nextRetryMs === undefined ? '-' : formatCountdown(nextRetryMs, nowMs);
    const lastError = error === undefined ? '-' : `${error.stage}: ${error.message.replace(/\s*\n\s*/g, ' ')}`;
    return [dest, describeState(resource, isStale), String(revision), retry, lastError];
  });
  const table = [['FILE', 'STATE', 'REVISION', 'NEXT RETRY', 'LAST ERROR'], ...rows];
  const widths = table[0]!.map((_, column) => Math.max(...table.map((row) => row[column]!.length)));
  const lines = table.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column]!))
      .join('  ')
      .trimEnd(),
  );
  const broken = files.map(({ error }) => `invalid resource file: ${error}`);
  const unconfirmed = resources
    .filter(({ reloadConfirmed }) => reloadConfirmed === false)
    .map(({ dest }) => `${dest}: reload sent, not confirmed; set confirm_reload or probe_cmd in its resource`);
  const halted = resources
    .filter(({ rollout, rolloutBlocked }) => rollout === 'halted' || rolloutBlocked)
    .map(
      ({ dest, rolloutBlocked }) =>
        `${dest}: the rollout is ${rolloutBlocked ? 'blocked' : 'halted'}; "rosterctl failing" shows the cause and how to continue`,
    );
  const problems = trouble === undefined ? [] : [trouble];
  return `${[...lines, ...halted, ...unconfirmed, ...broken, ...problems].join('\n')}\n`;
}

/**
 * Returns exit code 1 if anything has failed or halted, the keys may be out of date, or the renderer is unreachable.
 * Otherwise returns 0.
 */
export async function runStatus(
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
  print: (text: string) => void,
  printError: (text: string) => void,
): Promise<number> {
  const json = argv.some((word) => /^--?json$/.test(word));
  const settings = await readSettings(
    argv.filter((word) => !/^--?json$/.test(word)),
    environment,
  );
  if (settings === undefined) {
    print(STATUS_HELP);
    return 0;
  }
  if (settings.listen === undefined) {
    throw new UsageError('status requires --listen with the address of the running renderer');
  }
  let report: StatusReport;
  try {
    report = await fetchStatus(settings.listen);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    printError(`roster confd: cannot get the renderer status from ${settings.listen}: ${toErrorMessage(error)}\n`);
    return 1;
  }
  print(json ? `${JSON.stringify(report)}\n` : formatStatusTable(report, Date.now()));
  const { resources, files, trouble } = report;
  const hasFailed = resources.some(
    ({ error, rollout, rolloutBlocked }) => error !== undefined || rollout === 'halted' || rolloutBlocked,
  );
  return files.length > 0 || trouble !== undefined || hasFailed ? 1 : 0;
}
