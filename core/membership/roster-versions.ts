/** Roster version strings, such as `0.5.0`. A cluster whose members have not agreed on a version has the version ''. */

/** Comparator for sort(). '' sorts as the oldest version. Only the major, minor, and patch numbers are compared. */
export function compareRosterVersions(a: string, b: string): number {
  const [first, second] = [parseVersionNumbers(a), parseVersionNumbers(b)];
  for (const [at, number] of first.entries()) if (number !== second[at]) return number - second[at]!;
  return 0;
}

/**
 * Normalizes `0.5` to `0.5.0` and accepts `0.5.2` as is. Returns undefined for anything else, including etcd versions,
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
