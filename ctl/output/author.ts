import type { Author } from '../../client/index.ts';

const WHO_MAX = 20;

export function shownWho({ kind, name = '-' }: Author): string {
  if (kind === 'lease') return 'lease expired';
  // Usernames can contain arbitrary characters.
  const safe = name.replace(/[\p{Cc}\p{Cf}]/gu, '?');
  const shown = safe.length > WHO_MAX ? `${safe.slice(0, WHO_MAX - 3)}...` : safe;
  return kind === 'claimed' ? `${shown} (unverified)` : shown;
}
