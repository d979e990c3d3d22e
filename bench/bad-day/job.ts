/** One day for one system, which runs as a site in its own sandbox. */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { runInSandbox } from '../support/sandbox.ts';
import type { EventCounts } from './tally.ts';

const SITE_MAIN = new URL('site-main.js', import.meta.url);
const TIMEOUT_MS = 30 * 60_000;

export const DAY_SYSTEMS = ['haproxy', 'nginx', 'caddy', 'traefik'] as const;
export type DaySystem = (typeof DAY_SYSTEMS)[number];

export interface DayJob {
  readonly system: DaySystem;
  readonly seed: number;
  readonly events: readonly string[];
  readonly logDirectory?: string | undefined;
}

export interface EventResult extends EventCounts {
  readonly remark?: string | undefined;
}

export interface DayResult {
  readonly versions: readonly string[];
  /** Omits the events for which the system has no counterpart. */
  readonly events: Readonly<Record<string, EventResult>>;
  /** Set if the machine was too heavily loaded for the result to be valid. */
  readonly overload?: string | undefined;
}

export function listPrograms(system: DaySystem): string[] {
  const specific = system === 'traefik' ? ['busybox'] : ['pebble', 'docker-compose', 'curl'];
  return ['nsenter', 'ip', 'iptables', 'docker', 'dockerd', system, ...specific];
}

export async function runDay(job: DayJob, onProgress: (line: string) => void): Promise<DayResult> {
  const cgroup = `roster-bench-${randomUUID()}`;
  try {
    return await runInSandbox(SITE_MAIN, { ...job, cgroup }, TIMEOUT_MS, onProgress);
  } finally {
    // The kernel removes everything else along with the sandbox.
    execFileSync('find', ['/sys/fs/cgroup', '-depth', '-type', 'd', '-path', `*/${cgroup}*`, '-delete']);
  }
}
