/** Reads releases on demand. configurations.ts has what is kept current. */
import { type Configuration, ReleaseReader, type StoredRelease } from '../../model/releases/reader.ts';
import { authorsOf } from '../store/author.ts';
import type { Bytes } from '../store/bytes.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { rethrowForUser } from './errors.ts';

export const reader = new ReleaseReader(new ConsoleStore());

export const loadConfiguration = (prefix: Bytes): Promise<Configuration> =>
  reader.readConfiguration(prefix).catch(rethrowForUser);

export interface PastRelease extends StoredRelease {
  /** In the unit of `Date.now()`. */
  readonly time: number;
  /** '' if anonymous. */
  readonly by: string;
}

/** Newest first. Prefers the store's record of author and time to what the publisher claimed. */
export async function* pagePastReleases(prefix: Bytes): AsyncGenerator<PastRelease[], void> {
  for await (const releases of reader.pageHistory(prefix)) {
    const authors = await authorsOf(releases.map(({ creation }) => creation));
    yield releases.map((release, i) => {
      const { time, name } = authors[i] ?? {};
      return { ...release, time: time?.getTime() ?? Date.parse(release.record.at), by: name || release.record.by };
    });
  }
}
