/**
 * Roster version strings, such as `0.2.0`. Members older than 0.2.0 do not report a version and are represented by ''.
 */

/** Comparator for sort(). '' sorts as the oldest version. Only the major, minor, and patch numbers are compared. */
export function compareRosterVersions(a: string, b: string): number {
  const [first, second] = [parseVersionNumbers(a), parseVersionNumbers(b)];
  for (const [at, number] of first.entries()) if (number !== second[at]) return number - second[at]!;
  return 0;
}

export const FIRST_ROSTER_VERSION = '0.1.0';

/**
 * Normalizes `0.1` to `0.1.0` and accepts `0.1.2` as is. Returns undefined for anything else, including etcd versions,
 * which start at 3.0.
 */
export function parseRosterVersion(version: string): string | undefined {
  const match = /^([0-2])\.(\d{1,9})(?:\.(\d{1,9}))?$/.exec(version);
  return match === null ? undefined : `${match[1]}.${Number(match[2])}.${Number(match[3] ?? 0)}`;
}

/** Returns the older of the two versions. */
export function minRosterVersion(a: string, b: string): string {
  return compareRosterVersions(a, b) <= 0 ? a : b;
}

function parseVersionNumbers(release: string): readonly [number, number, number] {
  const match = /^(\d{1,9})\.(\d{1,9})\.(\d{1,9})/.exec(release);
  return match === null ? [0, 0, 0] : [Number(match[1]), Number(match[2]), Number(match[3])];
}
