/** Shared formatting of freshness for logs, health endpoints, status commands and metrics. */
import type { Logger } from '../../lib/log/log.ts';
import { type Freshness, FreshnessTracker, type StaleCause } from './freshness.ts';

/** The readers in a process, by name. The value is undefined for a reader that is not running. */
export type Readers = Readonly<Record<string, Freshness | undefined>>;

const CAUSE_DESCRIPTIONS: Readonly<Record<StaleCause, string>> = {
  starting: 'the store has not been read yet',
  unreachable: 'the store is unreachable',
  'no-leader': 'the cluster has no leader',
  rejected: 'the store is rejecting requests',
  lagging: 'updates from the store are delayed',
  failed: 'an error is preventing updates',
};

/** Describes the freshness of `reader` in one sentence. */
export function describeFreshness(reader: string, freshness: Freshness): string {
  if (freshness.state === 'current') return `${reader} is current`;
  const { cause, reason, confirmedAt } = freshness;
  const since = confirmedAt === undefined ? '' : `; last confirmed ${confirmedAt.toISOString().replace(/\.\d+/, '')}`;
  return `${reader} is stale: ${CAUSE_DESCRIPTIONS[cause]}${cause === 'starting' ? '' : ` (${reason})`}${since}`;
}

/** Describes the stale readers. Returns undefined if there are none. */
export function describeStaleReaders(readers: Readers): string | undefined {
  const stale = listRunningReaders(readers).filter(([, { state }]) => state === 'stale');
  return stale.length === 0 ? undefined : stale.map((entry) => describeFreshness(...entry)).join('. ');
}

/**
 * Builds the `/health` response body, which lists the readers if `url` has the `verbose` parameter. A stale process
 * still counts as healthy, because a restart would only discard its data.
 */
export function reportHealth(url: string, readers: Readers, warning = describeStaleReaders(readers)): object {
  return { health: 'true', warning, ...(isVerbose(url) && { readers }) };
}

export const isVerbose = (url: string): boolean => /[?&]verbose(?:$|[=&])/.test(url);

/** Returns a tracker that logs its changes. */
export function trackFreshness(reader: string, log: Logger): FreshnessTracker {
  const onChange = (freshness: Freshness): void => {
    if (freshness.state === 'current') log.info({ reader }, `${reader} is current again`);
    else {
      const { cause, reason, confirmedAt } = freshness;
      log.warn({ reader, cause, reason, confirmedAt }, `${reader} is stale: ${CAUSE_DESCRIPTIONS[cause]}`);
    }
  };
  return new FreshnessTracker(onChange, () =>
    log.warn({ reader }, 'the store was restored or rebuilt; reloading its data'),
  );
}

/** Formats the metrics in the Prometheus text format. */
export function formatFreshnessMetrics(readers: Readers): string {
  const gauge = (name: string, help: string, read: (freshness: Freshness) => number): string[] => [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} gauge`,
    ...listRunningReaders(readers).map(([reader, freshness]) => `${name}{reader="${reader}"} ${read(freshness)}`),
  ];
  return [
    ...gauge('roster_reader_stale', '1 while the reader cannot confirm that its data is current.', ({ state }) =>
      Number(state === 'stale'),
    ),
    ...gauge(
      'roster_reader_confirmed_timestamp_seconds',
      'Unix time at which the data was last confirmed to be current; 0 if it never was.',
      ({ confirmedAt }) => (confirmedAt?.getTime() ?? 0) / 1_000,
    ),
    '',
  ].join('\n');
}

function listRunningReaders(readers: Readers): [string, Freshness][] {
  return Object.entries(readers).filter((entry): entry is [string, Freshness] => entry[1] !== undefined);
}
