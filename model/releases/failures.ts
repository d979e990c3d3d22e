/**
 * The list of a configuration's failed releases. It has its own key, because older publishers would drop a new field
 * from the configuration's record.
 */
import type { ByteText } from '../byte-text.ts';
import { parseObjectOrEmpty } from '../json.ts';
import { readIfPermitted, type Store, type Write } from '../store.ts';
import { RELEASES_PREFIX } from './prefixes.ts';
import { RETAINED_RELEASES_MAX } from './publication.ts';
import { type Release, wasEverStable } from './release.ts';

const formatFailuresKey = (prefix: ByteText): ByteText => `${RELEASES_PREFIX}${prefix}failed`;

/** Omits the stable release, whose outcome is recorded only when it is replaced. */
export async function readFailedReleases(store: Store, prefix: ByteText): Promise<number[]> {
  const [entry] = (await readIfPermitted(store, store.get([formatFailuresKey(prefix)])))?.entries ?? [];
  const { releases } = parseObjectOrEmpty(entry?.value ?? '');
  return Array.isArray(releases) ? releases.filter(Number.isInteger) : [];
}

export function buildFailureWrite(prefix: ByteText, known: readonly number[], release: number): Write {
  const releases = [...known.filter((each) => each < release), release].slice(-RETAINED_RELEASES_MAX);
  return { key: formatFailuresKey(prefix), value: JSON.stringify({ releases }) };
}

/** Whether a plain rollback from the release `stable` can go to `release`. It goes to the newest that qualifies. */
export const isRollbackTarget = ({ number, record }: Release, stable: number, failed: readonly number[]): boolean =>
  number < stable && wasEverStable(record) && !failed.includes(number);
