/** Reads standard input line by line. */
import type { Readable } from 'node:stream';
import { type ByteString, toByteString } from '../../core/util/bytes.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';

export interface LineSource {
  /**
   * The next line without its line end; undefined at the end of the input. It may hold bytes that are not UTF-8
   * (input.ts).
   */
  next(): Promise<string | undefined>;
  close(): void;
}

/** A last line without a line end counts, too. */
export function linesOf(input: Readable): LineSource {
  const lines = byteLines(input);
  return {
    async next() {
      const { value, done } = await lines.next();
      return done === true ? undefined : byteStringToText(value.replace(/\r$/, ''));
    },
    close: () => void input.pause(),
  };
}

async function* byteLines(input: Readable): AsyncGenerator<ByteString, void> {
  let pieces: ByteString[] = [];
  for await (const chunk of input.iterator({ destroyOnReturn: false })) {
    const [first, ...others] = toByteString(chunk as Buffer).split('\n');
    pieces.push(first!);
    for (const next of others) {
      yield pieces.join('');
      pieces = [next];
    }
  }
  const last = pieces.join('');
  if (last !== '') yield last;
}
