/**
 * Cache locations for the test dependencies that downloads.mjs fetches. Names include a content hash, so checkouts can
 * share the cache.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { LAST_RELEASED } from './released-versions.ts';

const CACHE = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'roster-tests');
const digest = (value) => createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 12);
const lock = JSON.parse(readFileSync(new URL('../../package-lock.json', import.meta.url), 'utf8'));
const { dependencies, optionalDependencies } = lock.packages[''];

/** A project with the same dependencies as the npm archive. */
export const ARCHIVE_PROJECT = { dependencies, optionalDependencies };
/** `packages` lists the dependencies of Roster's Debian package. */
export const DEBIAN = { suite: 'bookworm', packages: ['systemd', 'libatomic1', 'libstdc++6'] };
/** Adds the programs that the README's main example and an install from Git need. */
export const EXAMPLE_DEBIAN = { ...DEBIAN, packages: [...DEBIAN.packages, 'nginx-light', 'curl', 'git', 'iproute2'] };

export const DOWNLOADS = {
  /**
   * An empty marker file indicating that npm's own cache contains the locked packages and the archive's dependencies.
   */
  npm: join(CACHE, `npm-${digest(lock)}`),
  /** An npm cache with only the archive's dependencies, small enough for a container image. */
  imageCache: join(CACHE, `image-cache-${digest(ARCHIVE_PROJECT)}`),
  /** An npm cache with everything that an install from Git needs. Soak tier only. */
  buildCache: join(CACHE, `build-cache-${digest(lock)}`),
  /** A project with the packages that the last released version has locked. Every released commit builds with them. */
  releasedPackages: join(CACHE, `packages-${LAST_RELEASED.commit}`),
  debianRoot: resolve(process.env.ROSTER_DEBIAN_ROOT || join(CACHE, `debian-${digest(DEBIAN)}`)),
  /** Soak tier only. */
  exampleRoot: join(CACHE, `debian-${digest(EXAMPLE_DEBIAN)}`),
};
