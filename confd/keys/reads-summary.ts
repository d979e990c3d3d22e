/** Summarizes template reads for operators, as keys and directories (which end with a slash). */
import type { RenderReads } from './reader.ts';

/** Cached because a render's reads never change, but are requested again on every state change. */
const summaryCache = new WeakMap<RenderReads, readonly string[]>();

/** Returns at most `max` sorted entries. If there are more, the deepest keys are collapsed into their directories. */
export function summarizeReads(all: Iterable<RenderReads>, max: number): string[] {
  const entries = new Set<string>();
  for (const reads of all) {
    let summary = summaryCache.get(reads);
    if (summary === undefined) {
      const { keys, names, globs } = reads;
      const directories = [...names, ...[...globs.values()].map(({ directory }) => directory)].map(
        (path) => `${path}/`,
      );
      summary = collapseEntries(new Set([...keys, ...directories]), max);
      summaryCache.set(reads, summary);
    }
    for (const entry of summary) entries.add(entry);
  }
  return collapseEntries(entries, max).sort();
}

function collapseEntries(entries: ReadonlySet<string>, max: number): string[] {
  let remaining = [...entries].filter((entry) => !isCovered(entry, entries));
  while (remaining.length > max) {
    const deepest = remaining.reduce((most, entry) => Math.max(most, computeDepth(entry)), 0);
    const next = new Set(
      remaining.map((entry) => (computeDepth(entry) === deepest ? getParentDirectory(entry) : entry)),
    );
    remaining = [...next].filter((entry) => !isCovered(entry, next));
  }
  return remaining;
}

/** Whether a directory in `entries` covers the entry. Listing a directory also reads the key of the same name. */
function isCovered(entry: string, entries: ReadonlySet<string>): boolean {
  if (entry === '/') return false;
  if (!entry.endsWith('/') && entries.has(`${entry}/`)) return true;
  for (
    let at = entry.lastIndexOf('/', entry.length - 2);
    at >= 0;
    at = at === 0 ? -1 : entry.lastIndexOf('/', at - 1)
  ) {
    if (entries.has(entry.slice(0, at + 1))) return true;
  }
  return false;
}

/** Returns the parent directory of a key or directory. */
function getParentDirectory(entry: string): string {
  if (entry === '/') return entry;
  return entry.slice(0, entry.lastIndexOf('/', entry.length - 2) + 1) || '/';
}

function computeDepth(entry: string): number {
  return entry.split('/').length - (entry.endsWith('/') ? 1 : 0);
}
