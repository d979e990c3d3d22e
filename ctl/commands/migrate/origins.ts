/**
 * Who made a change at the source. The target has the time of the copy and whoever makes it, so the rest stands in the
 * reason of the copy.
 */
import { authorsOf } from '../../../client/history/authors.ts';
import type { Author } from '../../../client/index.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { REASON_BYTES_MAX } from '../../../core/wire/history.ts';
import type { Side } from './side.ts';

const WRITTEN = '; written there ';

/** A pair or an event of the source, with the key that it has there. */
interface SourceChange {
  readonly key: ByteString;
  readonly mod_revision: number;
}

/** Returns the reason of each copy. `reason` is that of the whole migration. */
export async function reasonsOf(from: Side, changes: readonly SourceChange[], reason: string): Promise<string[]> {
  const authors = await authorsOf(from.client, changes, { signal: from.call.signal });
  return authors.map((author) => withOrigin(reason, author));
}

function withOrigin(reason: string, { time, name, kind, reason: why = '' }: Author): string {
  if (time === undefined) return reason;
  // The copy of a copy names the person, not the copies in between.
  if (why.includes(WRITTEN)) return why;
  const who = name === undefined ? '' : `by ${name}${kind === 'claimed' ? '?' : ''} `;
  const at = `${time.toISOString().slice(0, 19).replace('T', ' ')} UTC`;
  return shortened(`${reason}${WRITTEN}${who}on ${at}${why === '' ? '' : `: ${why}`}`);
}

const encoder = new TextEncoder();

function shortened(text: string): string {
  const bytes = encoder.encode(text);
  if (bytes.length <= REASON_BYTES_MAX) return text;
  let end = REASON_BYTES_MAX - 3;
  // Not in the middle of a character.
  while ((bytes[end]! & 0xc0) === 0x80) end--;
  return `${new TextDecoder().decode(bytes.subarray(0, end))}...`;
}
