/** Formats key lists and authors for the Releases screen. */
import type { Editors, RecordEditor } from '../../model/releases/editors.ts';
import { type Bytes, toDisplayText } from '../store/bytes.ts';
import { formatList, t } from '../text/text.ts';

const KEYS_MAX = 20;

/** Relative to `prefix`. */
export function formatKeys(keys: readonly Bytes[], prefix: Bytes): string {
  const names = keys.slice(0, KEYS_MAX).map((key) => toDisplayText(key.slice(prefix.length)));
  return [...names, ...(keys.length > KEYS_MAX ? [t('{n} more', { n: keys.length - KEYS_MAX })] : [])].join(', ');
}

/** Uses the full name, because `ann@a` and `ann@b` are different users. */
export function formatAuthor({ name, claimed }: RecordEditor): string {
  if (name === '') return t('Unknown');
  return claimed ? t('{name} (unverified)', { name }) : name;
}

/** '' if nobody else wrote to the record. */
export function formatEditors({ named, hasUnknown }: Editors<RecordEditor>): string {
  const names = [...named.map(formatAuthor), ...(hasUnknown ? [t('unknown users')] : [])];
  return names.length === 0 ? '' : t('Also written by {names}', { names: formatList(names) });
}
