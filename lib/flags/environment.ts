/** Environment variables that stand in for flags. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** `data-dir` and `ETCD` give `ETCD_DATA_DIR`. */
export function environmentName(flag: string, prefix = 'ETCD'): string {
  return `${prefix}_${flag.toUpperCase().replaceAll('-', '_')}`;
}
