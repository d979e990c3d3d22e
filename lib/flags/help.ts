/** Describes flags for `--help`. */
import { formatDuration } from './duration.ts';
import type { Flag, FlagTable } from './table.ts';

/** Default terminal width. */
const LINE_LENGTH = 80;

/** Explains the value syntax in `--help`. */
export const VALUES_HELP = `Defaults are shown in quotes. Specify durations as 300ms, 5s, 1h30m or 1d.
`;

export function describeFlags(table: FlagTable): string {
  return Object.entries(table)
    .map(([name, flag]) => describeFlag(name, flag))
    .join('\n');
}

/** Formats a flag's default value and description. */
export function describeFlag(name: string, flag: Flag<unknown>): string {
  return `  --${name} '${formatFlagValue(flag, flag.initial)}'\n${wrapWords(flag.help.split(' '), 8)}`;
}

/** Wraps `words` into lines of at most 80 characters, each indented by `indent`. */
export function wrapWords(words: readonly string[], indent: number): string {
  const lines: string[] = [];
  for (const word of words) {
    const line = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && line.length <= LINE_LENGTH) lines[lines.length - 1] = line;
    else lines.push(' '.repeat(indent) + word);
  }
  return lines.join('\n');
}

/** Formats a value as it would be given on a command line. */
export function formatFlagValue({ duration }: Pick<Flag<unknown>, 'duration'>, value: unknown): string {
  if (Array.isArray(value)) return value.join(',');
  if (value instanceof Map) return [...value].map(([name, on]) => `${name}=${on}`).join(',');
  return duration === true && typeof value === 'number' ? formatDuration(value) : String(value);
}
