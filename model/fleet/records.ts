/** Parses the keys that describe a fleet. A live view can cache the result for each key. */
import { InvalidRecord } from '../invalid-record.ts';
import {
  PUBLISHED_PREFIX,
  type PublishedTemplate,
  parsePublishedTemplate,
  parsePublisherNode,
} from '../renderer-report.ts';
import { FAILURES_PREFIX, type FailureRecord, parseFailureRecord } from '../services/failure.ts';
import { MARKERS_PREFIX, parseMarker } from '../services/hold-marker.ts';
import { DEFAULT_PREFIXES, type InstanceRecord, parseInstanceRecord } from '../services/layout.ts';
import { isNodeDrainRecord, parseNodeDrainKey } from '../services/node-drain.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from '../services/override.ts';
import { NODES_PREFIX, type NodeRecord, parseNodeKey, parseNodeRecord } from './node-record.ts';

/** The prefixes of the default layouts, with their trailing slashes. */
export const DEFAULT_ROOTS: readonly string[] = Object.values(DEFAULT_PREFIXES).map((prefix) => `${prefix}/`);

export interface FleetKey {
  readonly key: string;
  readonly value: string;
  /** In decimal; `0` for none. */
  readonly lease: string;
}

type StoredKey = Omit<FleetKey, 'value'>;

/** A key that describes one instance. A `marker` means that the instance's owner has not deregistered it. */
export type InstancePart = StoredKey & { readonly name: string; readonly id: string } & (
    | { readonly kind: 'instance'; readonly record: InstanceRecord | InvalidRecord }
    | { readonly kind: 'override'; readonly record: Override | InvalidRecord }
    | { readonly kind: 'failure'; readonly record: FailureRecord }
    | { readonly kind: 'marker'; readonly writer: string; readonly remoteNode?: string | undefined }
  );

/** A key that describes one node. */
export type NodePart = StoredKey & { readonly node: string } & (
    | { readonly kind: 'process'; readonly process: string; readonly record: NodeRecord | InvalidRecord }
    | { readonly kind: 'liveness'; readonly process: string }
    | { readonly kind: 'drain' }
    | { readonly kind: 'file'; readonly record: PublishedTemplate | undefined }
  );

export type FleetRecord = InstancePart | NodePart;

export const isInstancePart = (record: FleetRecord): record is InstancePart => 'id' in record;

/** `roots` are the layout prefixes, with trailing slashes. Returns undefined for an irrelevant key. */
export function parseFleetKey(stored: FleetKey, roots: readonly string[] = DEFAULT_ROOTS): FleetRecord | undefined {
  const { key, value, lease } = stored;
  if (key.startsWith(NODES_PREFIX)) return parseNodePart(stored);
  if (key.startsWith(PUBLISHED_PREFIX)) {
    return { kind: 'file', key, lease, node: parsePublisherNode(key), record: parsePublishedTemplate(value) };
  }
  const drained = parseNodeDrainKey(key);
  if (drained !== undefined) return isNodeDrainRecord(value) ? { kind: 'drain', key, lease, node: drained } : undefined;
  const root = findRoot(key, RECORD_ROOTS) ?? findRoot(key, roots);
  const slash = key.lastIndexOf('/');
  if (root === undefined || slash <= root.length || slash === key.length - 1) return undefined;
  const name = key.slice(root.length, slash);
  const id = key.slice(slash + 1);
  if (root === OVERRIDES_PREFIX) return { kind: 'override', key, lease, name, id, record: parseOverride(value) };
  if (root === FAILURES_PREFIX) {
    const record = parseFailureRecord(value);
    return record && { kind: 'failure', key, lease, name, id, record };
  }
  if (root === MARKERS_PREFIX) {
    const marker = parseMarker(value);
    // An instance under another prefix is never listed here, and must not look expired.
    if (marker instanceof InvalidRecord || !roots.some((prefix) => Object.hasOwn(marker.leases, prefix)))
      return undefined;
    return { kind: 'marker', key, lease, name, id, writer: marker.writer, remoteNode: marker.node };
  }
  return { kind: 'instance', key, lease, name, id, record: parseInstanceRecord(key.slice(root.length), value) };
}

const RECORD_ROOTS = [OVERRIDES_PREFIX, FAILURES_PREFIX, MARKERS_PREFIX];

/** Returns the longest match, because prefixes may be nested. */
function findRoot(key: string, roots: readonly string[]): string | undefined {
  let found: string | undefined;
  for (const root of roots) if (key.startsWith(root) && root.length > (found?.length ?? -1)) found = root;
  return found;
}

function parseNodePart({ key, value, lease }: FleetKey): NodePart | undefined {
  const nodeKey = parseNodeKey(key);
  if (nodeKey === undefined) return undefined;
  const { node, process } = nodeKey;
  if (nodeKey.isLiveness) return { kind: 'liveness', key, lease, node, process };
  return { kind: 'process', key, lease, node, process, record: parseNodeRecord(value) };
}
