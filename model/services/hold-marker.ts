/**
 * A hold marker says that the owner of an instance has not removed it. The marker outlives the instance's lease, and the
 * owner deletes it before any deliberate removal. An instance that is missing while its marker exists has therefore
 * expired, which a reader can tell from the keys alone, however long it was offline.
 *
 * A restore or rebuild also removes markers. The owner's {@link WriterRecord} tells the two cases apart.
 */
import { InvalidRecord, parseObject, rejectField } from '../invalid-record.ts';
import { isIntegerUpTo, isRecordOf, isString, isStringList, objectOf } from '../json.ts';
import { formatEndpoint, type Instance } from './instance.ts';

export const HOLDS_PREFIX = '/_roster/holds/';
/** Followed by `<name>/<id>`. The key `<name>/` has the time of the service's latest `forget`, in ISO 8601. */
export const MARKERS_PREFIX = `${HOLDS_PREFIX}instances/`;
/** Followed by `<protocol>/<ip:port>`. Lists the instances at that address, so that its next user can release them. */
export const ADDRESSES_PREFIX = `${HOLDS_PREFIX}addresses/`;
/** Followed by `<writer>/<lease>`. A restarted agent finds the markers of its previous run through these leases. */
export const WRITERS_PREFIX = `${HOLDS_PREFIX}writers/`;

export const HOLD_MS_MAX = 24 * 3_600_000;
/** A lease is renewed after a third of its TTL, so this one outlasts its owner by {@link HOLD_MS_MAX}. */
export const MARKER_TTL_SECONDS = (HOLD_MS_MAX / 1_000) * 1.5;

export interface MarkerContent {
  /**
   * The lease of the instance's key in hexadecimal, by layout prefix. A later registration by an older agent or another
   * program has a different lease, and does not inherit the marker.
   */
  readonly leases: Readonly<Record<string, string>>;
  /** Hold the instance this long without probes. 0: never hold it. */
  readonly fixedMs?: number | undefined;
  /** Present if the instance is not on its writer's node. */
  readonly node?: string | undefined;
}

/** Times are only compared with others of the same writer, so clocks need not be synchronized. */
export interface MarkerOrigin {
  /** Stays the same across restarts, and is unique among the running writers. */
  readonly writer: string;
  readonly writtenMs: number;
}

export type HoldMarker = MarkerContent & MarkerOrigin;

/** Written after every change of a writer's markers, and kept when the writer stops. */
export interface WriterRecord {
  /** When this run began to write; 0 once it has also taken over from all earlier runs. */
  readonly sinceMs: number;
  readonly writtenMs: number;
  /** Identifies the state of the source that was written, if the writer has replicas. */
  readonly digest?: string | undefined;
}

const isCount = (value: unknown): value is number => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);

export const formatWriterPrefix = (writer: string): string => `${WRITERS_PREFIX}${encodeURIComponent(writer)}/`;

export function writeMarker({ leases, fixedMs, node, writer, writtenMs }: HoldMarker): string {
  return JSON.stringify({ leases, fixedMs, node, writer, writtenMs });
}

export function readMarker(text: string): HoldMarker | InvalidRecord {
  const fields = parseObject(text);
  if (fields instanceof InvalidRecord) return fields;
  const { leases, fixedMs, node, writer, writtenMs } = fields;
  if (!isRecordOf(leases, isString)) return rejectField('leases', 'an object with string values');
  if (fixedMs !== undefined && !isCount(fixedMs)) return rejectField('fixedMs', 'a non-negative integer');
  if (!isWriter(writer)) return rejectField('writer', 'a string');
  if (!isCount(writtenMs)) return rejectField('writtenMs', 'a non-negative integer');
  return { leases: leases as HoldMarker['leases'], fixedMs, writer, writtenMs, ...(isString(node) && { node }) };
}

/** A lone surrogate cannot be encoded in a key. */
export const isWriter = (value: unknown): value is string => isString(value) && !/\p{Surrogate}/u.test(value);

export function writeWriterRecord({ sinceMs, writtenMs, digest }: WriterRecord): string {
  return JSON.stringify({ sinceMs, writtenMs, digest });
}

export function readWriterRecord(text: string): WriterRecord | undefined {
  const { sinceMs, writtenMs, digest } = objectOf(text);
  return isCount(sinceMs) && isCount(writtenMs)
    ? { sinceMs, writtenMs, ...(isString(digest) && { digest }) }
    : undefined;
}

/** Whether a store with this record has seen the marker or its successor, so that its absence means deletion. */
export function coversMarker(record: WriterRecord, { writtenMs }: MarkerOrigin): boolean {
  return record.sinceMs <= writtenMs && writtenMs <= record.writtenMs;
}

export function formatAddressKey(instance: Pick<Instance, 'ip' | 'port' | 'protocol'>): string {
  return `${ADDRESSES_PREFIX}${instance.protocol}/${formatEndpoint(instance)}`;
}

/**
 * An empty key on a writer's lease. Whoever claims one of the writer's addresses deletes it, so that the writer needs one
 * watch instead of one per marker.
 */
export const formatSentinelKey = (lease: bigint): string => `${ADDRESSES_PREFIX}sentinels/${lease.toString(16)}`;

/** Instances are named `<name>/<id>`. */
export function writeAddressRecord(instances: readonly string[]): string {
  return JSON.stringify({ instances: [...instances].sort() });
}

export function readAddressRecord(text: string): readonly string[] {
  const { instances } = objectOf(text);
  return isStringList(instances) ? (instances as string[]) : [];
}
