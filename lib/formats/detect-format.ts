/** Detects a file's format from its name. The extension is case-insensitive, so `WEB.YAML` matches. */

const FORMATS = { '.toml': 'toml', '.yaml': 'yaml', '.yml': 'yaml', '.json': 'json' } as const;
export type Format = (typeof FORMATS)[keyof typeof FORMATS];

export const SUFFIXES: readonly string[] = Object.keys(FORMATS);
export const SUFFIX_PATTERN = /\.(?:toml|ya?ml|json)$/i;

/** Returns undefined if the name has none of the {@link SUFFIXES}. */
export function detectFormat(name: string): Format | undefined {
  const suffix = SUFFIX_PATTERN.exec(name)?.[0].toLowerCase();
  return suffix === undefined ? undefined : FORMATS[suffix as keyof typeof FORMATS];
}
