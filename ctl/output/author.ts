import type { Author } from '../../client/index.ts';
import { sanitizeForTerminal } from './columns.ts';

const AUTHOR_LENGTH_MAX = 20;

export function formatAuthor({ kind, name = '-' }: Author): string {
  if (kind === 'lease') return 'lease expired';
  // Usernames can contain arbitrary characters.
  const safe = name.replace(/[\p{Cc}\p{Cf}]/gu, '?');
  const shown = safe.length > AUTHOR_LENGTH_MAX ? `${safe.slice(0, AUTHOR_LENGTH_MAX - 3)}...` : safe;
  return kind === 'claimed' ? `${shown} (unverified)` : shown;
}

/** Empty if the author did not use a token. */
export function formatTokenNote({ token }: Author): string {
  return token === undefined ? '' : `(token ${sanitizeForTerminal(token)})`;
}
