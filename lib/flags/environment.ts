/** Environment variables that correspond to flags. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** Converts a flag name to its environment variable: `data-dir` with the prefix `ETCD` becomes `ETCD_DATA_DIR`. */
export function toEnvVarName(flag: string, prefix = 'ETCD'): string {
  return `${prefix}_${flag.toUpperCase().replaceAll('-', '_')}`;
}
