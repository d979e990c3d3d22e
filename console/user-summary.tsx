/** The first line of the user menu: the user's name and permissions. */
import type { JSX } from 'preact';
import { shown } from './store/bytes.ts';
import { ownName } from './store/own-name.ts';
import { isRoot, type KeyRange, readable, writable } from './store/permissions.ts';
import { session } from './store/session.ts';
import { list, t } from './text/text.ts';

export function UserSummary(): JSX.Element {
  return <p class="soft">{userText()}</p>;
}

/** Maximum number of ranges listed in the menu. */
const NAMED_MAX = 3;

function rangesText(ranges: readonly KeyRange[]): string {
  const names = ranges.slice(0, NAMED_MAX).map(({ from, prefix }) => (prefix === '' ? t('all keys') : shown(from)));
  const more = ranges.length - names.length;
  return list([...names, ...(more > 0 ? [t('{n} more', { n: more })] : [])]);
}

/** For example, `ana has write access to /config/prod/`. */
function userText(): string {
  const { user, auth, readOnly } = session.value!;
  const name = user ?? (ownName.value || t('Anonymous'));
  if (isRoot() && auth && readOnly === null) return t('{name} has full access', { name });
  if (writable.value.length > 0)
    return t('{name} has write access to {keys}', { name, keys: rangesText(writable.value) });
  if (readable.value.length > 0)
    return t('{name} has read access to {keys}', { name, keys: rangesText(readable.value) });
  return t('{name} has no access to any keys', { name });
}
