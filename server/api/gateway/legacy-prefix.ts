/** JSON gateway path prefixes from older etcd versions. */

/** The etcd 3.2 and 3.3 prefixes, which older clients still use. */
const LEGACY_PREFIX = /^\/v3(?:alpha|beta)\//;

/** Replaces a legacy prefix with `/v3/`. */
export function normalizeGatewayPath(path: string): string {
  return path.replace(LEGACY_PREFIX, '/v3/');
}

/**
 * Whether the path has a legacy prefix, which means that the client expects the error format of etcd 3.5 and earlier.
 */
export function isLegacyPath(path: string): boolean {
  return LEGACY_PREFIX.test(path);
}
