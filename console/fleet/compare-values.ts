/** Summarizes the difference between two values of a key. */
import { isObject } from '../../model/json.ts';
import { type Bytes, CONTROL_CHARACTERS, toText } from '../store/bytes.ts';

export type ValueDifference =
  /** `after` is the value if it is short enough to display. */
  | { readonly kind: 'new'; readonly after: string }
  | { readonly kind: 'deleted' | 'same' }
  /** A single setting in a JSON document, or a one-line value, in which case `name` is ''. */
  | { readonly kind: 'setting'; readonly name: string; readonly before: string; readonly after: string }
  /** The number of added or changed lines or, if there are none, of removed lines. */
  | { readonly kind: 'lines'; readonly lines: number }
  | { readonly kind: 'bytes' };

/** Maximum length of a value shown in the list. */
const DISPLAY_LENGTH_MAX = 40;

export function compareValues(before: Bytes | undefined, after: Bytes | undefined): ValueDifference {
  if (after === undefined) return { kind: 'deleted' };
  if (before === undefined)
    return { kind: 'new', after: after.length <= DISPLAY_LENGTH_MAX ? (toText(after) ?? '') : '' };
  if (before === after) return { kind: 'same' };
  const [old, now] = [toText(before), toText(after)];
  if (old === undefined || now === undefined || CONTROL_CHARACTERS.test(old + now)) return { kind: 'bytes' };
  return diffJsonSetting(old, now) ?? diffSingleLine(old, now) ?? { kind: 'lines', lines: countChangedLines(old, now) };
}

function diffSingleLine(old: string, now: string): ValueDifference | undefined {
  const [before, after] = [old.trim(), now.trim()];
  const isShort = [before, after].every((text) => text.length <= DISPLAY_LENGTH_MAX && !text.includes('\n'));
  return isShort && before !== after ? { kind: 'setting', name: '', before, after } : undefined;
}

/** Finds the only setting that differs between two JSON documents. */
function diffJsonSetting(old: string, now: string): ValueDifference | undefined {
  let [before, after]: unknown[] = [];
  try {
    [before, after] = [JSON.parse(old), JSON.parse(now)];
  } catch {
    return undefined;
  }
  let name = '';
  while (isObject(before) && isObject(after)) {
    const [one, other]: Readonly<Record<string, unknown>>[] = [before, after];
    const names = [...new Set([...Object.keys(one!), ...Object.keys(other!)])];
    const differing = names.filter((each) => JSON.stringify(one![each]) !== JSON.stringify(other![each]));
    if (differing.length !== 1) return undefined;
    name = differing[0]!;
    [before, after] = [one![name], other![name]];
  }
  const [shownBefore, shownAfter] = [before, after].map((value) =>
    typeof value === 'string' ? value : (JSON.stringify(value) ?? ''),
  );
  const isShort = shownBefore!.length <= DISPLAY_LENGTH_MAX && shownAfter!.length <= DISPLAY_LENGTH_MAX;
  return name !== '' && isShort ? { kind: 'setting', name, before: shownBefore!, after: shownAfter! } : undefined;
}

function countChangedLines(old: string, now: string): number {
  const [before, after] = [old.split('\n'), now.split('\n')];
  return countMissingLines(after, before) || countMissingLines(before, after);
}

/** Counts the entries of `lines` that are not in `others`. */
function countMissingLines(lines: readonly string[], others: readonly string[]): number {
  const remaining = new Map<string, number>();
  for (const line of others) remaining.set(line, (remaining.get(line) ?? 0) + 1);
  return lines.filter((line) => {
    const n = remaining.get(line) ?? 0;
    remaining.set(line, n - 1);
    return n <= 0;
  }).length;
}
