/**
 * A node's drain is an override that applies to every instance on the node, including those that start later. It is
 * stored with the other overrides, which every agent may read. Its key has no further slash, so it names no instance.
 */
import { InvalidRecord } from '../invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from './override.ts';

/** Followed by the URI-encoded name of a node, of a Kubernetes cluster, or `<cluster>/<node>`. */
export const NODE_DRAINS_PREFIX = `${OVERRIDES_PREFIX}node:`;
export const NODE_DRAIN_RECORD = JSON.stringify({ state: 'draining' } satisfies Override);

export const formatNodeDrainKey = (node: string): string => NODE_DRAINS_PREFIX + encodeURIComponent(node);

/** Returns the node's name, or undefined for any other key. */
export function parseNodeDrainKey(key: string): string | undefined {
  if (!key.startsWith(NODE_DRAINS_PREFIX)) return undefined;
  try {
    const node = decodeURIComponent(key.slice(NODE_DRAINS_PREFIX.length));
    return node !== '' && formatNodeDrainKey(node) === key ? node : undefined;
  } catch {
    return undefined;
  }
}

export function isNodeDrainRecord(value: string): boolean {
  const override = parseOverride(value);
  return !(override instanceof InvalidRecord) && override.state !== undefined;
}

/** The names by which an instance's node can be selected. */
export function listNodeNames(node: string | undefined, cluster: string | undefined): string[] {
  const names = cluster === undefined ? [node] : [node, cluster, node && `${cluster}/${node}`];
  return [...new Set(names.filter((name) => name !== undefined))];
}
