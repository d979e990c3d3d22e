/** Reads standard input line by line. */
import type { Readable } from 'node:stream';
import { type ByteString, toByteString } from '../../core/util/bytes.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';

export interface LineSource {
  /**
   * Returns the next line without its line terminator, or undefined at EOF. The line may contain non-UTF-8 bytes (see
   * raw-input.ts).
   */
  next(): Promise<string | undefined>;
  close(): void;
}

/** A final line without a trailing newline is also returned. */
export function createLineReader(input: Readable): LineSource {
  const lines = readByteLines(input);
  return {
    async next() {
      const { value, done } = await lines.next();
      return done === true ? undefined : byteStringToText(value.replace(/\r$/, ''));
    },
    close: () => void input.pause(),
  };
}

async function* readByteLines(input: Readable): AsyncGenerator<ByteString, void> {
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
