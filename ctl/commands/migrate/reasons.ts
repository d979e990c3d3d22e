/**
 * Preserves the original author of each copied change. The target records the time of the copy and the user who ran it,
 * so the original details go into the change's reason.
 */
import { fetchAuthors } from '../../../client/history/authors.ts';
import type { Author } from '../../../client/index.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { REASON_BYTES_MAX } from '../../../core/wire/history.ts';
import type { MigrationSide } from './side.ts';

const ORIGIN_MARKER = '; written there ';

/** A key-value pair or event from the source, identified by its source key. */
interface SourceChange {
  readonly key: ByteString;
  readonly mod_revision: number;
}

/** Returns the reason to record for each copied change. `reason` is the migration's default reason. */
export async function buildReasons(
  from: MigrationSide,
  changes: readonly SourceChange[],
  reason: string,
): Promise<string[]> {
  const authors = await fetchAuthors(from.client, changes, { signal: from.call.signal });
  return authors.map((author) => withOrigin(reason, author));
}

function withOrigin(reason: string, { time, name, kind, reason: why = '' }: Author): string {
  if (time === undefined) return reason;
  // A copy of a copy keeps the original author rather than the intermediate migrations.
  if (why.includes(ORIGIN_MARKER)) return why;
  const byline = name === undefined ? '' : `by ${name}${kind === 'claimed' ? '?' : ''} `;
  const at = `${time.toISOString().slice(0, 19).replace('T', ' ')} UTC`;
  return truncateReason(`${reason}${ORIGIN_MARKER}${byline}on ${at}${why === '' ? '' : `: ${why}`}`);
}

const encoder = new TextEncoder();

function truncateReason(text: string): string {
  const bytes = encoder.encode(text);
  if (bytes.length <= REASON_BYTES_MAX) return text;
  let end = REASON_BYTES_MAX - 3;
  // Avoid splitting a UTF-8 character.
  while ((bytes[end]! & 0xc0) === 0x80) end--;
  return `${new TextDecoder().decode(bytes.subarray(0, end))}...`;
}
