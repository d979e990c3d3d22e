/**
 * A hold marker records that an instance's owner has not deregistered it. The marker outlives the instance's lease, and
 * the owner deletes it before deregistering. If an instance is missing but its marker exists, the instance must have
 * expired. Readers can infer this from the keys alone, no matter how long they were offline.
 *
 * A restore or rebuild also removes markers. The owner's {@link WriterRecord} distinguishes that case from a deliberate
 * deletion.
 */
import { InvalidRecord, invalidField, parseObject } from '../invalid-record.ts';
import { isIntegerUpTo, isRecordOf, isString, isStringList, parseObjectOrEmpty } from '../json.ts';
import { formatEndpoint, type Instance } from './instance.ts';

export const HOLDS_PREFIX = '/_roster/holds/';
/** Followed by `<name>/<id>`. The key `<name>/` stores the time of the service's most recent `forget`, in ISO 8601. */
export const MARKERS_PREFIX = `${HOLDS_PREFIX}instances/`;
/**
 * Followed by `<protocol>/<ip:port>`. Lists the instances at that address, so that the address's next owner can release
 * their holds.
 */
export const ADDRESSES_PREFIX = `${HOLDS_PREFIX}addresses/`;
/** See {@link formatSentinelKey}. */
export const SENTINELS_PREFIX = `${ADDRESSES_PREFIX}sentinels/`;
/** Followed by `<writer>/<lease>`. A restarted agent finds the markers of its previous run through these leases. */
export const WRITERS_PREFIX = `${HOLDS_PREFIX}writers/`;

/** See {@link PruneRecord}. No writer's prefix contains `#`. */
export const PRUNE_RECORD_KEY = `${WRITERS_PREFIX}#/prune/record`;

export const HOLD_MS_MAX = 24 * 3_600_000;
/**
 * Leases are renewed after a third of their TTL, so the marker lease outlives its owner by at least {@link
 * HOLD_MS_MAX}.
 */
export const MARKER_TTL_SECONDS = (HOLD_MS_MAX / 1_000) * 1.5;

export interface MarkerContent {
  /**
   * The instance key's lease ID in hexadecimal, keyed by layout prefix. A later registration by an older agent or
   * another application uses a different lease, so it does not inherit the marker.
   */
  readonly leases: Readonly<Record<string, string>>;
  /** How long to hold the instance without probing it. 0 disables holding. */
  readonly fixedMs?: number | undefined;
  /** Present if the instance is not on its writer's node. */
  readonly node?: string | undefined;
}

/** Timestamps are compared only within one writer, so clocks need not be synchronized. */
export interface MarkerOrigin {
  /** Stable across restarts and unique among running writers. */
  readonly writer: string;
  readonly writtenMs: number;
}

export interface HoldMarker extends MarkerContent, MarkerOrigin {
  /** The node of an application, whose writer name does not include it. */
  readonly writerNode?: string | undefined;
}

/** Written after every change to a writer's markers, and retained when the writer stops. */
export interface WriterRecord {
  /** When this run started writing, or 0 once it has taken over from all previous runs. */
  readonly sinceMs: number;
  readonly writtenMs: number;
  /** Digest of the source state that was written. Set only if the writer has replicas. */
  readonly digest?: string | undefined;
}

/** The outcome of the latest round of pruning stopped writers. */
export interface PruneRecord {
  /** Writers that had no markers left at this revision may have lost their records. */
  readonly prunedRevision: number;
  /** The leases that the next round may revoke, in hexadecimal. */
  readonly candidates: readonly string[];
}

const isCount = (value: unknown): value is number => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);

export const formatWriterPrefix = (writer: string): string => `${WRITERS_PREFIX}${encodeURIComponent(writer)}/`;

export const isWriterRecordKey = (key: string, lease: bigint): boolean =>
  lease !== 0n && key.endsWith(`/${lease.toString(16)}`);

/** An agent writes markers as `<node>`, `exec` as `<node>/<name>/<id>`, and `client.register` as `program/<name>/<id>`. */
export const parseWriterNode = (writer: string): string | undefined =>
  writer.startsWith('program/') ? undefined : writer.split('/', 1)[0];

/** Returns the node of the marker's instance, if it is known. */
export const findMarkerNode = ({ node, writerNode, writer }: HoldMarker): string | undefined =>
  node ?? writerNode ?? parseWriterNode(writer);

/** Returns the node if `writer` is the `exec` that runs the instance `<name>/<id>`. */
export function parseExecNode(writer: string, fullName: string): string | undefined {
  const node = parseWriterNode(writer);
  return node !== undefined && writer === `${node}/${fullName}` ? node : undefined;
}

export function serializeMarker({ leases, fixedMs, node, writer, writerNode, writtenMs }: HoldMarker): string {
  return JSON.stringify({ leases, fixedMs, node, writer, writerNode, writtenMs });
}

export function parseMarker(text: string): HoldMarker | InvalidRecord {
  const fields = parseObject(text);
  if (fields instanceof InvalidRecord) return fields;
  const { leases, fixedMs, node, writer, writerNode, writtenMs } = fields;
  if (!isRecordOf(leases, isString)) return invalidField('leases', 'an object with string values');
  if (fixedMs !== undefined && !isCount(fixedMs)) return invalidField('fixedMs', 'a non-negative integer');
  if (!isWriter(writer)) return invalidField('writer', 'a string');
  if (!isCount(writtenMs)) return invalidField('writtenMs', 'a non-negative integer');
  const nodes = { ...(isString(node) && { node }), ...(isString(writerNode) && { writerNode }) };
  return { leases: leases as HoldMarker['leases'], fixedMs, writer, writtenMs, ...nodes };
}

/** A lone surrogate cannot be encoded in a key. */
export const isWriter = (value: unknown): value is string => isString(value) && !/\p{Surrogate}/u.test(value);

export function serializeWriterRecord({ sinceMs, writtenMs, digest }: WriterRecord): string {
  return JSON.stringify({ sinceMs, writtenMs, digest });
}

export function parseWriterRecord(text: string): WriterRecord | undefined {
  const { sinceMs, writtenMs, digest } = parseObjectOrEmpty(text);
  return isCount(sinceMs) && isCount(writtenMs)
    ? { sinceMs, writtenMs, ...(isString(digest) && { digest }) }
    : undefined;
}

/**
 * Whether a store containing this record has seen the marker or its successor. If so, a missing marker was deliberately
 * deleted.
 */
export function coversMarker(record: WriterRecord, { writtenMs }: MarkerOrigin): boolean {
  return record.sinceMs <= writtenMs && writtenMs <= record.writtenMs;
}

export function serializePruneRecord({ prunedRevision, candidates }: PruneRecord): string {
  return JSON.stringify({ prunedRevision, candidates });
}

/** An invalid record counts as one that has pruned nothing. */
export function parsePruneRecord(text: string): PruneRecord {
  const { prunedRevision, candidates } = parseObjectOrEmpty(text);
  return isCount(prunedRevision) && isStringList(candidates)
    ? { prunedRevision, candidates: candidates as string[] }
    : { prunedRevision: 0, candidates: [] };
}

export function formatAddressKey(instance: Pick<Instance, 'ip' | 'port' | 'protocol'>): string {
  return `${ADDRESSES_PREFIX}${instance.protocol}/${formatEndpoint(instance)}`;
}

/** The prefix of the keys of all TCP addresses on one IP address. It is followed by the port. */
export const formatHostAddressPrefix = (ip: string): string =>
  formatAddressKey({ ip, port: 1, protocol: 'tcp' }).slice(0, -1);

/**
 * An empty key attached to a writer's lease. Any writer that claims one of its addresses deletes this key, so the owner
 * needs a single watch instead of one per marker.
 */
export const formatSentinelKey = (lease: bigint): string => SENTINELS_PREFIX + lease.toString(16);

/** Instances are named `<name>/<id>`. */
export function serializeAddressRecord(instances: readonly string[]): string {
  return JSON.stringify({ instances: [...instances].sort() });
}

export function parseAddressRecord(text: string): readonly string[] {
  const { instances } = parseObjectOrEmpty(text);
  return isStringList(instances) ? (instances as string[]) : [];
}
