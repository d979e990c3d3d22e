/** Lists one level of the key tree. */
import { type Bytes, fromText, toPath } from './bytes.ts';
import { send } from './session.ts';

/** An entry in a level: either a key or a group of keys with a common prefix. */
export interface LevelEntry {
  readonly name: Bytes;
  /** The full key, or the group's common prefix. */
  readonly at: Bytes;
  /** Number of keys in a group, or -1 if they were not counted. Undefined for a key. */
  readonly keys: number | undefined;
}

export interface Children {
  readonly children: readonly LevelEntry[];
  /** Cursor for the next page. */
  readonly next: string | undefined;
}

export interface ChildrenOptions {
  readonly separator: string;
  readonly cursor: string | undefined;
  readonly revision?: number;
  /** Minimum number of entries to read, if that many exist. */
  readonly atLeast?: number;
}

/** Entries per page. */
const PAGE_SIZE = 200;

export async function readChildren(prefix: Bytes, options: ChildrenOptions): Promise<Children> {
  const { separator, cursor, revision, atLeast = 0 } = options;
  const query = [
    `children&limit=${Math.max(PAGE_SIZE, atLeast)}&delimiter=${encodeURIComponent(separator)}`,
    ...(cursor === undefined ? [] : [`cursor=${encodeURIComponent(cursor)}`]),
    ...(revision === undefined || cursor !== undefined ? [] : [`rev=${revision}`]),
  ].join('&');
  // Slashes are encoded, because browsers resolve `..` in a path.
  const response = await send(`/kv/${toPath(prefix).replaceAll('/', '%2F')}?${query}`);
  const { children, next } = (await response.json()) as { children: readonly WireChild[]; next?: string };
  return { children: children.map(decodeChild), next };
}

interface WireChild {
  readonly name: string;
  readonly nameEncoding?: string;
  readonly key?: string;
  readonly keyEncoding?: string;
  readonly prefix?: string;
  readonly prefixEncoding?: string;
  readonly keys?: number;
}

function decodeChild(wire: WireChild): LevelEntry {
  const name = decodeBytes(wire.name, wire.nameEncoding);
  if (wire.prefix === undefined) return { name, at: decodeBytes(wire.key!, wire.keyEncoding), keys: undefined };
  return { name, at: decodeBytes(wire.prefix, wire.prefixEncoding), keys: wire.keys ?? -1 };
}

function decodeBytes(text: string, encoding: string | undefined): Bytes {
  return encoding === 'base64' ? atob(text) : fromText(text);
}
