/** Writes and reads etcd database files in memory. */
import { BboltReader } from '../../../../server/storage/bbolt/reader.ts';
import {
  BboltWriter,
  encodeMetaPages,
  type PageLayout,
  type PageSink,
} from '../../../../server/storage/bbolt/writer.ts';

export interface Row {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Builds a bbolt file. Buckets and rows may be passed in any order. */
export function buildDatabaseFile(buckets: readonly { name: string; rows: readonly Row[] }[]): Buffer {
  const byName = [...buckets].sort((a, b) => (a.name < b.name ? -1 : 1));
  const write = (emit?: PageSink): PageLayout => {
    const writer = new BboltWriter(emit);
    for (const { name, rows } of byName) {
      writer.begin(name);
      let last = '';
      for (const { key, value } of [...rows].sort((a, b) => (a.key < b.key ? -1 : 1))) {
        if (key > last) writer.add(key, value);
        last = key;
      }
    }
    return writer.finish();
  };
  const pages: Buffer[] = [encodeMetaPages(write())];
  write((page) => pages.push(Buffer.from(page)));
  return Buffer.concat(pages);
}

export function createBufferReader(file: Buffer): BboltReader {
  const read = (offset: number, length: number) => {
    if (offset + length > file.length) throw new Error('read beyond the end of the file');
    return Buffer.from(file.subarray(offset, offset + length));
  };
  return new BboltReader({ bytes: file.length, read });
}
