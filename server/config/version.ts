/**
 * The versions that this server reports. They contain only digits and dots, because clients parse and compare them
 * (Patroni, etcd3gw).
 */
import { ROSTER_VERSION } from '../../core/util/roster-version.ts';

/** The etcd version whose API Roster implements. */
export const ETCD_VERSION = '3.7.1';
export const STORAGE_VERSION = '3.7.0';
export { ROSTER_VERSION };

/** Set by packaging/bundle.mjs. */
declare const BUILD_COMMIT: string | undefined;
/** The commit that this binary was built from, or '' if unknown. */
export const ROSTER_COMMIT = typeof BUILD_COMMIT === 'string' ? BUILD_COMMIT : '';

/** The /version response: etcd's three fields plus Roster's own. */
export interface Versions {
  readonly etcdserver: string;
  readonly etcdcluster: string;
  readonly storage: string;
  readonly release: string;
  readonly commit: string;
  /** The minimum version across all members, as known to this member, or '' until the members have agreed. */
  readonly clusterRelease: string;
}

/** `clusterVersion` is '' until the members have agreed on one. */
export function buildVersions(clusterVersion: string, clusterRelease: string): Versions {
  const decided = clusterVersion !== '';
  return {
    etcdserver: ETCD_VERSION,
    etcdcluster: decided ? clusterVersion : 'not_decided',
    storage: decided ? STORAGE_VERSION : 'unknown',
    release: ROSTER_VERSION,
    commit: ROSTER_COMMIT,
    clusterRelease,
  };
}
