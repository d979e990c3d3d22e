/** Environment variables that correspond to flags. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** Converts a flag name to its environment variable: `data-dir` with the prefix `ETCD` becomes `ETCD_DATA_DIR`. */
export function toEnvVarName(flag: string, prefix = 'ETCD'): string {
  return `${prefix}_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** Returns a warning if a value seems to end in a comment, which systemd and Docker keep. It never quotes the value. */
export function checkForComment(variable: string, value: string | undefined): string[] {
  const mayBePassword = /(?:PASSWORD|_USER)$/.test(variable);
  if (mayBePassword || !/\s#/.test(value ?? '')) return [];
  return [
    `${variable} contains " #", which is part of its value; in an environment file, put comments on their own line`,
  ];
}
