/** Generates HTTP load with wrk. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const CONNECTIONS = 16;
const EXIT_TIMEOUT_MS = 30_000;

export interface WrkResult {
  readonly requests: number;
  readonly perSecond: number;
}

/** Returns wrk's report. */
export async function runWrk(port: number, host: string, seconds: number): Promise<string> {
  const args = ['-t1', `-c${CONNECTIONS}`, `-d${seconds}s`, '-H', `Host: ${host}`, `http://127.0.0.1:${port}/`];
  return (await promisify(execFile)('wrk', args, { timeout: seconds * 1000 + EXIT_TIMEOUT_MS })).stdout;
}

/** Throws if any request failed, because failures are cheaper than proxied requests. */
export function parseWrkReport(report: string): WrkResult {
  const failures = report.match(/(?:Socket errors|Non-2xx).*/g);
  if (failures !== null) throw new Error(`wrk reported failed requests: ${failures.join('; ')}`);
  const requests = Number(/(\d+) requests in/.exec(report)?.[1]);
  const perSecond = Number(/Requests\/sec:\s*([\d.]+)/.exec(report)?.[1]);
  if (!(requests > 0 && perSecond > 0)) throw new Error('wrk completed no requests');
  return { requests, perSecond };
}
