/** Summarizes the difference between two values of a key. */
import { isObject } from '../../model/json.ts';
import { type Bytes, CONTROL, toText } from '../store/bytes.ts';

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
const SHOWN_MAX = 40;

export function compareValues(before: Bytes | undefined, after: Bytes | undefined): ValueDifference {
  if (after === undefined) return { kind: 'deleted' };
  if (before === undefined) return { kind: 'new', after: after.length <= SHOWN_MAX ? (toText(after) ?? '') : '' };
  if (before === after) return { kind: 'same' };
  const [old, now] = [toText(before), toText(after)];
  if (old === undefined || now === undefined || CONTROL.test(old + now)) return { kind: 'bytes' };
  return settingOf(old, now) ?? lineOf(old, now) ?? { kind: 'lines', lines: linesOf(old, now) };
}

function lineOf(old: string, now: string): ValueDifference | undefined {
  const [before, after] = [old.trim(), now.trim()];
  const isShort = [before, after].every((text) => text.length <= SHOWN_MAX && !text.includes('\n'));
  return isShort && before !== after ? { kind: 'setting', name: '', before, after } : undefined;
}

/** Finds the only setting that differs between two JSON documents. */
function settingOf(old: string, now: string): ValueDifference | undefined {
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
  const isShort = shownBefore!.length <= SHOWN_MAX && shownAfter!.length <= SHOWN_MAX;
  return name !== '' && isShort ? { kind: 'setting', name, before: shownBefore!, after: shownAfter! } : undefined;
}

function linesOf(old: string, now: string): number {
  const [before, after] = [old.split('\n'), now.split('\n')];
  return missing(after, before) || missing(before, after);
}

/** Counts the entries of `lines` that are not in `others`. */
function missing(lines: readonly string[], others: readonly string[]): number {
  const left = new Map<string, number>();
  for (const line of others) left.set(line, (left.get(line) ?? 0) + 1);
  return lines.filter((line) => {
    const n = left.get(line) ?? 0;
    left.set(line, n - 1);
    return n <= 0;
  }).length;
}
