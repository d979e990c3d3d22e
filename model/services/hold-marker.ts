/**
 * A hold marker says that the owner of an instance has not removed it. The marker outlives the instance's lease, and the
 * owner deletes it before any deliberate removal. An instance that is missing while its marker exists has therefore
 * expired, which a reader can tell from the keys alone, however long it was offline.
 */
import { InvalidRecord, parseObject, rejectField } from '../invalid-record.ts';
import { isIntegerUpTo, isRecordOf, isString } from '../json.ts';
import type { Instance } from './instance.ts';

export const HOLDS_PREFIX = '/_roster/holds/';
/** Followed by `<name>/<id>`. The key `<name>/` has the time of the service's latest `forget`, in ISO 8601. */
export const MARKERS_PREFIX = `${HOLDS_PREFIX}instances/`;
/** Followed by `<protocol>/<ip:port>`. Lists the instances at that address, so that its next user can release them. */
export const ADDRESSES_PREFIX = `${HOLDS_PREFIX}addresses/`;
/** Followed by `<writer>/<lease>`, so that a restarted agent finds the markers of its previous run. */
export const WRITERS_PREFIX = `${HOLDS_PREFIX}writers/`;

export const HOLD_MS_MAX = 24 * 3_600_000;
/** A lease is renewed after a third of its TTL, so this one outlasts its owner by {@link HOLD_MS_MAX}. */
export const MARKER_TTL_SECONDS = (HOLD_MS_MAX / 1_000) * 1.5;

export interface HoldMarker {
  /**
   * The lease of the instance's key in hexadecimal, by layout prefix. A later registration by an older agent or another
   * program has a different lease, and does not inherit the marker. Empty if the instance was removed.
   */
  readonly leases: Readonly<Record<string, string>>;
  /** Hold the instance this long without probes. 0: never hold it. */
  readonly fixedMs?: number | undefined;
}

export function writeMarker({ leases, fixedMs }: HoldMarker): string {
  return JSON.stringify({ leases, fixedMs });
}

export function readMarker(text: string): HoldMarker | InvalidRecord {
  const fields = parseObject(text);
  if (fields instanceof InvalidRecord) return fields;
  const { leases, fixedMs } = fields;
  if (!isRecordOf(leases, isString)) return rejectField('leases', 'an object with string values');
  if (fixedMs !== undefined && !isIntegerUpTo(fixedMs, Number.MAX_SAFE_INTEGER)) {
    return rejectField('fixedMs', 'a non-negative integer');
  }
  return { leases: leases as HoldMarker['leases'], fixedMs };
}

const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000 };

/** Returns `fixedMs` for the attribute `hold`. Any value but `true` or a duration opts out, so that a typo is safe. */
export function readHoldAttribute({ hold = 'true' }: Instance['attrs']): number | undefined {
  if (hold.toLowerCase() === 'true') return undefined;
  const [, count = '0', unit = ''] = /^(\d{1,6})([smh])$/.exec(hold) ?? [];
  return Number(count) * (UNIT_MS[unit] ?? 0);
}
