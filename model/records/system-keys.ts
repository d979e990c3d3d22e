/** Classifies the keys that Roster components write. */

import { BACKUPS_PREFIX } from '../backup-report.ts';
import { CERTIFICATES_PREFIX } from '../certificates/record-keys.ts';
import { NODES_PREFIX } from '../fleet/node-record.ts';
import { MIGRATION_PREFIX, RESERVED_PREFIXES } from '../prefixes.ts';
import { SUBSCRIBERS_PREFIX } from '../releases/prefixes.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import { FAILURES_PREFIX } from '../services/failure.ts';
import { HOLDS_PREFIX } from '../services/hold-marker.ts';
import { OVERRIDES_PREFIX } from '../services/override.ts';
import { READS_PREFIX } from '../services/reads.ts';
import { TRAFFIC_PREFIX } from '../traffic/prefix.ts';

/** Applications of version 0.5.0 write a second report here, which nothing reads. */
const PROGRAMS_PREFIX = '/_roster/programs/';

/**
 * Templates never see these keys, because rendering a file would then trigger another render. Change lists omit them by
 * default. Operator overrides (override.ts) are not reports.
 */
export const REPORT_PREFIXES = [
  BACKUPS_PREFIX,
  CERTIFICATES_PREFIX,
  FAILURES_PREFIX,
  HOLDS_PREFIX,
  NODES_PREFIX,
  PROGRAMS_PREFIX,
  PUBLISHED_PREFIX,
  READS_PREFIX,
  SUBSCRIBERS_PREFIX,
  TRAFFIC_PREFIX,
] as const;

export function isReportKey(key: string): boolean {
  return REPORT_PREFIXES.some((prefix) => key.startsWith(prefix));
}

/** Whether histories and diffs omit the key by default. Overrides are kept, because users write them. */
export function isInternalRecord(key: string): boolean {
  const isInternal = key.startsWith(MIGRATION_PREFIX) || RESERVED_PREFIXES.some((prefix) => key.startsWith(prefix));
  return isInternal && !key.startsWith(OVERRIDES_PREFIX);
}
