/** Reads confd.toml. */

import { UsageError } from '../../core/util/usage-error.ts';
import { decodeText } from '../../lib/files/decode-text.ts';
import { readSmallFile } from '../../lib/files/read-file.ts';
import { type FlagLayer, type LazyFlagValue, parseValue } from '../../lib/flags/table.ts';
import { parseToml } from '../../lib/formats/toml.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { SETTINGS, type Setting } from './settings-table.ts';

/** Rejects with a UsageError if the file is unreadable or invalid. */
export async function readSettingsFile(path: string, mustExist: boolean): Promise<FlagLayer> {
  const layer = new Map<string, LazyFlagValue>();
  let fields: Record<string, unknown>;
  try {
    fields = parseToml(decodeText(await readSmallFile(path)));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT' && !mustExist) return layer;
    throw new UsageError(`${path}: ${toErrorMessage(error)}`);
  }
  const settings = Object.entries<Setting<unknown>>(SETTINGS);
  for (const [field, item] of Object.entries(fields)) {
    const source = `${path}: ${field}`;
    const found = settings.find(([name, { key = name }]) => key === field.toLowerCase());
    if (found === undefined) throw new UsageError(`${source}: unknown setting`);
    const [name, setting] = found;
    layer.set(setting.aliasOf ?? name, { source, parse: () => parseField(setting, item, source) });
  }
  return layer;
}

function parseField(setting: Setting<unknown>, item: unknown, source: string): unknown {
  if (setting.boolean) {
    if (typeof item === 'boolean') return item;
    throw new UsageError(`${source}: expected true or false`);
  }
  if (typeof item === 'string' || (typeof item === 'number' && !setting.repeatable)) {
    return parseValue(setting, String(item), source);
  }
  if (!setting.repeatable) throw new UsageError(`${source}: expected a string`);
  if (Array.isArray(item) && item.every((part) => typeof part === 'string')) {
    return item.map((part) => part.trim()).filter((part) => part !== '');
  }
  throw new UsageError(`${source}: expected a list of strings`);
}
