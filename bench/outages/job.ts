/** One scenario for one system, which runs as a site in its own sandbox. */
import { runInSandbox } from '../support/sandbox.ts';
import type { SystemName } from './discovery.ts';
import type { OutageResult } from './measure.ts';

const SITE_MAIN = new URL('site-main.js', import.meta.url);
/** Added to the outage duration. Covers the startup and recovery timeouts. */
const SITE_TIMEOUT_MS = 360_000;

export const SITE_PROGRAMS = ['nsenter', 'ip', 'nginx', 'haproxy'];

export interface OutageJob {
  readonly scenario: string;
  readonly system: SystemName;
  readonly outageMs: number;
  readonly consulProgram: string;
  readonly logDirectory?: string | undefined;
}

export function runJob(job: OutageJob): Promise<OutageResult> {
  return runInSandbox(SITE_MAIN, job, job.outageMs + SITE_TIMEOUT_MS);
}
