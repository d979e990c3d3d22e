/** Compares a value with other values: setting by setting if all are structured documents, otherwise line by line. */

import type { ValueFormat } from '../../components/format.ts';
import { parseSettings } from '../../components/parse-settings.ts';
import { type Bytes, CONTROL_CHARACTERS, toText } from '../../store/bytes.ts';

export interface SettingRow {
  readonly name: string;
  readonly own: string | undefined;
  /** An entry is undefined if that value lacks the setting. */
  readonly others: readonly (string | undefined)[];
}

export interface SettingTable {
  readonly rows: readonly SettingRow[];
  /** Total number of settings, including identical settings. */
  readonly count: number;
}

/** Maximum length of a value shown in a table cell. */
const CELL_LENGTH_MAX = 200;

/**
 * Returns undefined if the values must be compared as text. An undefined entry in `others` is a key that does not
 * exist.
 */
export function buildSettingTable(
  own: Bytes,
  others: readonly (Bytes | undefined)[],
  format: ValueFormat,
): SettingTable | undefined {
  const documents = [own, ...others].map((value) =>
    value === undefined ? new Map<string, string>() : readSettings(value, format),
  );
  if (documents.some((each) => each === undefined)) return undefined;
  const [first, ...rest] = documents as ReadonlyMap<string, string>[];
  const names = new Set([first!, ...rest].flatMap((each) => [...each.keys()]));
  const rows = [...names]
    .map((name) => ({ name, own: first!.get(name), others: rest.map((each) => each.get(name)) }))
    .filter((row) => row.others.some((text) => text !== row.own));
  return { rows, count: names.size };
}

/** Treats a short single-line value as one unnamed setting. */
function readSettings(value: Bytes, format: ValueFormat): ReadonlyMap<string, string> | undefined {
  const text = toText(value);
  if (text === undefined || CONTROL_CHARACTERS.test(text)) return undefined;
  const line = text.replace(/\r?\n$/, '');
  return (
    parseSettings(text, format) ??
    (line.length <= CELL_LENGTH_MAX && !line.includes('\n') ? new Map([['', line]]) : undefined)
  );
}
