/**
 * Enumerates the disk images that a crash can leave behind: which pending operations completed, which pages of each
 * write were persisted, at which sector a page was torn, and what the unwritten part contains.
 */

import { Prng } from '../../../core/util/prng.ts';
import type { DiskOperation, MemoryDisk, SurvivalPredicate } from '../../support/memory-disk.ts';

/**
 * All subsets are tried for up to this many pending pages and operations. Beyond that, subsets are sampled at random.
 */
const PIECES_MAX = 8;
export const SAMPLE_COUNT = 64;

const SECTOR_BYTES = 512;

type Write = DiskOperation & { readonly kind: 'write' };

/** Returns the bytes that a file held at an offset before it was recycled, or `undefined` for a new file. */
export type StaleBytesReader = (offset: number, length: number) => Uint8Array | undefined;

/** An atomic part of an operation. `from` and `to` are file offsets. */
interface Piece {
  readonly operation: DiskOperation;
  readonly from: number;
  readonly to: number;
}

function splitIntoPieces(operation: DiskOperation, pageBytes: number): Piece[] {
  if (operation.kind !== 'write') return [{ operation, from: 0, to: 0 }];
  const end = operation.offset + operation.bytes.length;
  const pieces: Piece[] = [];
  for (let from = operation.offset; from < end;) {
    const to = Math.min(end, (Math.floor(from / pageBytes) + 1) * pageBytes);
    pieces.push({ operation, from, to });
    from = to;
  }
  return pieces;
}

/** Yields subsets of pieces, each as one flag per piece that is true if the piece took effect. */
function* enumerateSubsets(count: number, draws: number): Generator<boolean[]> {
  const all = Array.from({ length: count }, (_, i) => i);
  if (count <= PIECES_MAX) {
    for (let mask = 0; mask < 1 << count; mask++) yield all.map((i) => ((mask >> i) & 1) === 1);
    return;
  }
  for (let n = 0; n <= count; n++) yield all.map((i) => i < n);
  for (let n = 0; n < count; n++) {
    yield all.map((i) => i === n);
    yield all.map((i) => i !== n);
  }
  const random = new Prng(count);
  for (let n = 0; n < draws; n++) yield all.map(() => random.int(8) < 1 + (n % 7));
}

/** Returns the disk image after a crash in which only the pieces flagged in `happened` took effect. */
function simulateCrash(
  disk: MemoryDisk,
  pieces: readonly Piece[],
  happened: readonly boolean[],
  kill: boolean,
): MemoryDisk {
  const survives: SurvivalPredicate = (operation, sector) => {
    const sectorFrom = operation.kind === 'write' ? Math.floor(operation.offset / SECTOR_BYTES) + sector : 0;
    return pieces.some(
      (piece, i) =>
        happened[i] === true &&
        piece.operation === operation &&
        (operation.kind !== 'write' ||
          (piece.from < (sectorFrom + 1) * SECTOR_BYTES && piece.to > sectorFrom * SECTOR_BYTES)),
    );
  };
  return kill ? disk.afterKill(survives) : disk.afterPowerLoss(survives);
}

/** Whether the write changes these bytes. If it does not, they read the same regardless of whether it completed. */
function changesBytes(disk: MemoryDisk, { operation, from, to }: Piece): boolean {
  const { name, offset, bytes } = operation as Write;
  const current = new Uint8Array(to - from);
  disk.read(name, from, current);
  return Buffer.compare(current, bytes.subarray(from - offset, to - offset)) !== 0;
}

function fill(image: MemoryDisk, { operation, from, to }: Piece, bytes: Uint8Array): void {
  if (!image.list().includes(operation.name)) return;
  image.write(operation.name, from, bytes.subarray(0, to - from), { isSingleEntry: false }, () => {});
  image.settle();
}

/**
 * Yields the crash image unchanged, then with zeros and with stale bytes in the pages that an incomplete write would
 * have changed.
 */
function* generateTornImages(
  disk: MemoryDisk,
  pieces: readonly Piece[],
  happened: readonly boolean[],
  stale: StaleBytesReader,
): Generator<MemoryDisk> {
  yield simulateCrash(disk, pieces, happened, false);
  const missing = pieces.filter(
    (piece, i) => happened[i] !== true && piece.operation.kind === 'write' && changesBytes(disk, piece),
  );
  if (missing.length === 0) return;
  for (const content of [zeros, stale]) {
    const found = missing.map(({ from, to }) => content(from, to - from));
    if (found.includes(undefined)) continue;
    const image = simulateCrash(disk, pieces, happened, false);
    for (const [i, piece] of missing.entries()) fill(image, piece, found[i]!);
    yield image;
  }
}

function zeros(_offset: number, length: number): Uint8Array {
  return new Uint8Array(length);
}

/**
 * Yields a disk image for every crash that is possible at this point. `pageBytes` is 512 or 4096. Pages are written
 * atomically, except that one 4096-byte page may be torn at a sector boundary.
 */
export function* enumerateCrashStates(
  disk: MemoryDisk,
  pageBytes: number,
  stale: StaleBytesReader,
  draws: number = SAMPLE_COUNT,
): Generator<MemoryDisk> {
  const pieces = disk.pending.flatMap((operation) => splitIntoPieces(operation, pageBytes));
  for (const happened of enumerateSubsets(pieces.length, draws)) {
    yield* generateTornImages(disk, pieces, happened, stale);
    yield simulateCrash(disk, pieces, happened, true);
  }
  if (pageBytes > SECTOR_BYTES) yield* tearPages(disk, pieces, stale);
}

/**
 * Tears one page at each sector boundary. Either its first part is written and nothing after it, or its last part and
 * everything after it. All earlier pages are written.
 */
function* tearPages(disk: MemoryDisk, pieces: readonly Piece[], stale: StaleBytesReader): Generator<MemoryDisk> {
  for (const [at, page] of pieces.entries()) {
    if (page.operation.kind !== 'write') continue;
    const sectors = splitIntoPieces(page.operation, SECTOR_BYTES).filter(
      ({ from, to }) => from >= page.from && to <= page.to,
    );
    const split = [...pieces.slice(0, at), ...sectors, ...pieces.slice(at + 1)];
    for (let cut = 1; cut < sectors.length; cut++) {
      const isBefore = (i: number) => i < at + cut;
      yield* generateTornImages(
        disk,
        split,
        split.map((_, i) => isBefore(i)),
        stale,
      );
      yield* generateTornImages(
        disk,
        split,
        split.map((_, i) => i < at || !isBefore(i)),
        stale,
      );
    }
  }
}
