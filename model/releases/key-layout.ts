/** Key layout for a configuration's records. `prefix` is the configuration's prefix, with a trailing slash. */
import type { ByteText } from '../byte-text.ts';
import { CONFIGURATIONS_PREFIX, PAUSE_NAME, RELEASES_PREFIX } from './prefixes.ts';

export const CANARY_NAME = 'canary';

export const formatConfigurationKey = (prefix: ByteText): ByteText => CONFIGURATIONS_PREFIX + prefix;
export const formatCanaryKey = (prefix: ByteText): ByteText => formatConfigurationKey(prefix) + CANARY_NAME;
export const formatReleaseKey = (prefix: ByteText, release: number): ByteText =>
  `${RELEASES_PREFIX}${prefix}${release}`;
/** Exists while an operator has paused the configuration's rollouts. */
export const formatPauseKey = (prefix: ByteText): ByteText => `${RELEASES_PREFIX}${prefix}${PAUSE_NAME}`;

/** The configurations that have a record among `keys`, which are under {@link CONFIGURATIONS_PREFIX}. */
export function listPrefixes(keys: Iterable<ByteText>): ByteText[] {
  return [...keys].filter((key) => key.endsWith('/')).map((key) => key.slice(CONFIGURATIONS_PREFIX.length));
}

/** The prefixes that contain `prefix`, except `/`, which cannot be a configuration. */
export function listAncestors(prefix: ByteText): ByteText[] {
  const parts = prefix.split('/').slice(0, -2);
  return parts.map((_, i) => `${parts.slice(0, i + 1).join('/')}/`).filter((ancestor) => ancestor !== '/');
}
