/**
 * A fully validated export file. Its entries can be iterated repeatedly in key order. They are streamed from disk, or
 * served from memory if the file was reordered by hand.
 */
import { stat } from 'node:fs/promises';
import type { ByteString } from '../../../core/util/bytes.ts';
import { CommandError, Exit } from '../../context/context.ts';
import { humanizeBytes } from '../../output/text.ts';
import { type ExportEntry, ExportFile } from './export-file.ts';

/** Maximum size of an unsorted file, which must be sorted in memory. */
const SORT_BYTES_MAX = 256 * 1024 * 1024;

export interface ValidatedFile {
  prefix: ByteString | undefined;
  count: number;
  /** TTL of each lease, in seconds. */
  leases: ReadonlyMap<bigint, number>;
  entries(): AsyncIterable<ExportEntry[]>;
}

/** `name` identifies the file in error messages. */
export async function validateExportFile(path: string, name = path): Promise<ValidatedFile> {
  const { size } = await stat(path).catch((error: Error) => {
    throw new CommandError(`cannot read ${name}: ${error.message}`, Exit.INVALID_INPUT);
  });
  const file = new ExportFile(path, name);
  const leases = new Map<bigint, number>();
  let count = 0;
  let first: ExportEntry | undefined;
  let last: ExportEntry | undefined;
  let sorted = true;
  for await (const entries of file.entries()) {
    for (const entry of entries) {
      if (last !== undefined && entry.key < last.key) sorted = false;
      if (entry.key === last?.key) throw duplicateKeyError(file, entry, last);
      if (entry.lease !== undefined) recordLease(file, leases, entry);
      first ??= entry;
      last = entry;
    }
    count += entries.length;
  }
  const { prefix } = file;
  if (sorted) {
    assertPrefix(file, [first, last]);
    return { prefix, count, leases, entries: () => new ExportFile(path, name).entries() };
  }
  if (size > SORT_BYTES_MAX) {
    throw new CommandError(
      `${name} has unsorted keys and is too large to sort (${humanizeBytes(size)}; the limit is ${humanizeBytes(SORT_BYTES_MAX)})`,
      Exit.INVALID_INPUT,
    );
  }
  const all = await readSortedEntries(new ExportFile(path, name));
  assertPrefix(file, [all[0], all.at(-1)]);
  return { prefix, count, leases, entries: () => yieldBatches(all) };
}

/** The keys are sorted, so if the first and last have the prefix, they all do. */
function assertPrefix(file: ExportFile, entries: readonly (ExportEntry | undefined)[]): void {
  const { prefix } = file;
  const mismatch = entries.find((entry) => entry !== undefined && !entry.key.startsWith(prefix ?? ''));
  if (mismatch !== undefined)
    throw file.errorAt(mismatch.place, 'key does not start with the "prefix" declared in the file');
}

async function readSortedEntries(file: ExportFile): Promise<ExportEntry[]> {
  const all: ExportEntry[] = [];
  for await (const entries of file.entries()) for (const entry of entries) all.push(entry);
  all.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : a.place.line - b.place.line));
  all.forEach((entry, i) => {
    if (entry.key === all[i - 1]?.key) throw duplicateKeyError(file, entry, all[i - 1]!);
  });
  return all;
}

const BATCH_SIZE = 500;

async function* yieldBatches(all: readonly ExportEntry[]): AsyncGenerator<ExportEntry[], void> {
  for (let at = 0; at < all.length; at += BATCH_SIZE) yield all.slice(at, at + BATCH_SIZE);
}

const duplicateKeyError = (file: ExportFile, { place }: ExportEntry, first: ExportEntry): Error =>
  file.errorAt(place, `duplicate key (first defined on line ${first.place.line})`);

function recordLease(file: ExportFile, leases: Map<bigint, number>, { lease, ttl, place }: ExportEntry): void {
  const known = leases.get(lease!) ?? ttl;
  if (known !== ttl) throw file.errorAt(place, `this lease was already defined with a ttl of ${known} seconds`);
  leases.set(lease!, ttl);
}
