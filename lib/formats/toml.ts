/** Shared parser for handwritten TOML. */
import { parse, TomlError, type TomlTable } from 'smol-toml';
import { isTooDeep, TOO_DEEP_MESSAGE } from './depth.ts';
import { FormatError } from './format-error.ts';

export { TomlDate } from 'smol-toml';

/** Throws {@link FormatError}. */
export function parseToml(text: string, options: Parameters<typeof parse>[1] = {}): TomlTable {
  try {
    const table = parse(text, options);
    if (isTooDeep(table)) throw new FormatError(TOO_DEEP_MESSAGE, text);
    return table;
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const lines = text.split('\n', error.line - 1);
    const offset = lines.reduce((sum, line) => sum + line.length + 1, 0) + error.column - 1;
    throw new FormatError(error.message.split('\n', 1)[0]!, text, offset);
  }
}
