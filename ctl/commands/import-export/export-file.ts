/** Reads an export file from disk. */
import { createReadStream } from 'node:fs';
import { fromBase64, toByteString } from '../../../core/util/bytes.ts';
import { FileDecoder } from '../../../lib/files/decode-text.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { type ExportedKey, ExportReader } from '../../../model/transfer/export-reader.ts';
import { CommandError, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';

const CHUNK_BYTES = 256 * 1024;

export type ExportEntry = ExportedKey<Uint8Array>;

/** Throws a CommandError with the line and column of any invalid input. */
export class ExportFile extends ExportReader<Uint8Array> {
  constructor(path: string, name = path) {
    const stream: AsyncIterable<Uint8Array, undefined> = createReadStream(path, { highWaterMark: CHUNK_BYTES });
    const chunks = stream[Symbol.asyncIterator]();
    const decoder = new FileDecoder();
    const createError = (message: string) => new CommandError(`${name}, ${message}`, Exit.INVALID_INPUT);
    super({
      async read(firstLine) {
        const { value = new Uint8Array(), done = false } = await chunks.next();
        try {
          const text = decoder.decode(value, { stream: !done, firstLine });
          return done ? undefined : text;
        } catch (error) {
          throw createError(toErrorMessage(error));
        }
      },
      async close() {
        await chunks.return?.();
      },
      errorAt: ({ line, column }, message) => createError(`line ${line}, column ${column}: ${message}`),
      quote: goQuote,
      encodeText: (text) => Buffer.from(text),
      decodeBase64: fromBase64,
      toByteText: toByteString,
    });
  }
}
