/** The first line of the user menu: the user's name and permissions. */
import type { JSX } from 'preact';
import { toDisplayText } from './store/bytes.ts';
import { displayName } from './store/display-name.ts';
import { isRoot, type PermissionRange, readableRanges, writableRanges } from './store/permissions.ts';
import { session } from './store/session.ts';
import { formatList, t } from './text/text.ts';

export function UserSummary(): JSX.Element {
  return <p class="soft">{describeUserAccess()}</p>;
}

/** Maximum number of ranges listed in the menu. */
const LISTED_RANGES_MAX = 3;

function formatRanges(ranges: readonly PermissionRange[]): string {
  const names = ranges
    .slice(0, LISTED_RANGES_MAX)
    .map(({ from, prefix }) => (prefix === '' ? t('all keys') : toDisplayText(from)));
  const more = ranges.length - names.length;
  return formatList([...names, ...(more > 0 ? [t('{n} more', { n: more })] : [])]);
}

/** For example, `ana has write access to /config/prod/`. */
function describeUserAccess(): string {
  const { user, auth, readOnly } = session.value!;
  const name = user ?? (displayName.value || t('Anonymous'));
  if (isRoot() && auth && readOnly === null) return t('{name} has full access', { name });
  if (writableRanges.value.length > 0)
    return t('{name} has write access to {keys}', { name, keys: formatRanges(writableRanges.value) });
  if (readableRanges.value.length > 0)
    return t('{name} has read access to {keys}', { name, keys: formatRanges(readableRanges.value) });
  return t('{name} has no access to any keys', { name });
}
