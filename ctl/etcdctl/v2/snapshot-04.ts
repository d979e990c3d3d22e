/**
 * Reads the keys from an etcd 0.4 snapshot. The snapshot is a JSON tree of nodes, either bare or wrapped in the
 * server's snapshot file, which starts with a checksum.
 */
import { z } from 'zod';
import { tryParseJson } from '../../../model/json.ts';

/** A key-value pair to import. */
export interface LegacySnapshotEntry {
  key: string;
  value: string;
  /** Remaining TTL, or undefined if the key does not expire. */
  ttlSeconds: number | undefined;
}

interface LegacySnapshotNode {
  Path: string;
  Value?: string | undefined;
  ExpireTime?: string | undefined;
  Children?: Record<string, LegacySnapshotNode> | null | undefined;
}

const NodeSchema: z.ZodType<LegacySnapshotNode> = z.object({
  Path: z.string(),
  Value: z.string().optional(),
  ExpireTime: z.string().optional(),
  Children: z.lazy(() => z.record(z.string(), NodeSchema).nullish()),
});
const TreeSchema = z.object({ Root: NodeSchema });
/** `state` holds the serialized tree, as base64 or as a byte array. */
const SnapshotFileSchema = z.object({ state: z.union([z.string(), z.array(z.number())]) });

/**
 * Returns the snapshot's key-value pairs, or undefined if `text` is not a snapshot. Skips expired keys, and hidden
 * directories that are not listed in `hidden`. `nowMs` is the current Unix time.
 */
export function parseSnapshotEntries(
  text: string,
  hidden: readonly string[],
  nowMs: number,
): LegacySnapshotEntry[] | undefined {
  const root = parseRoot(text);
  if (root === undefined) return undefined;
  const entries: LegacySnapshotEntry[] = [];
  const hiddenPaths = hidden.map((key) => `/${key.replace(/^\/+|\/+$/g, '')}`);
  collectEntries(root, hiddenPaths, nowMs, entries);
  return entries;
}

function parseRoot(text: string): LegacySnapshotNode | undefined {
  // The server's snapshot file starts with a checksum line.
  const start = text.indexOf('{');
  const value = start === -1 ? undefined : tryParseJson(text.slice(start));
  const tree = TreeSchema.safeParse(value);
  if (tree.success) return tree.data.Root;
  const file = SnapshotFileSchema.safeParse(value);
  if (!file.success) return undefined;
  const { state } = file.data;
  const bytes = typeof state === 'string' ? Buffer.from(state, 'base64') : Buffer.from(state);
  const inner = TreeSchema.safeParse(tryParseJson(bytes.toString()));
  return inner.success ? inner.data.Root : undefined;
}

function collectEntries(
  node: LegacySnapshotNode,
  hidden: readonly string[],
  nowMs: number,
  entries: LegacySnapshotEntry[],
): void {
  const name = node.Path.slice(node.Path.lastIndexOf('/') + 1);
  if (name.startsWith('_') && !hidden.includes(node.Path)) return;
  const expiresAtMs = node.ExpireTime === undefined ? Number.NaN : Date.parse(node.ExpireTime);
  // Go encodes "never expires" as the zero time (year 1).
  const ttlSeconds = expiresAtMs > 0 ? Math.ceil((expiresAtMs - nowMs) / 1_000) : undefined;
  if (ttlSeconds !== undefined && ttlSeconds <= 0) return;
  if (node.Children === undefined || node.Children === null) {
    entries.push({ key: node.Path, value: node.Value ?? '', ttlSeconds });
    return;
  }
  for (const child of Object.values(node.Children)) collectEntries(child, hidden, nowMs, entries);
}
