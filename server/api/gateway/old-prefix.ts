/** JSON gateway path prefixes from older etcd versions. */

/** The etcd 3.2 and 3.3 prefixes, which older clients still use. */
const OLD_PREFIX = /^\/v3(?:alpha|beta)\//;

/** Replaces a legacy prefix with `/v3/`. */
export function currentPath(path: string): string {
  return path.replace(OLD_PREFIX, '/v3/');
}

/**
 * Whether the path has a legacy prefix, which means that the client expects the error format of etcd 3.5 and earlier.
 */
export function isOldPath(path: string): boolean {
  return OLD_PREFIX.test(path);
}
