/** Reads releases on demand. Watched state lives in configurations.ts. */

import { type Editors, listEditors, type RecordEditor } from '../../model/releases/editors.ts';
import { type Configuration, ReleaseReader, type StoredRelease } from '../../model/releases/reader.ts';
import type { StoreListOptions } from '../../model/store.ts';
import { readChangeAuthors } from '../store/author.ts';
import type { Bytes } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { listReadablePrefixes } from '../store/permissions.ts';
import { rethrowForUser } from './errors.ts';

export const reader = new ReleaseReader(new ConsoleStore());

/** Lists the readable part of a prefix instead of failing. */
export class ReadableConsoleStore extends ConsoleStore {
  override async *list(prefix: Bytes, options?: StoreListOptions): AsyncGenerator<readonly Pair[]> {
    for (const each of listReadablePrefixes(prefix)) yield* super.list(each, options);
  }
}

export const listReadableConfigurations = (): Promise<Bytes[]> =>
  new ReleaseReader(new ReadableConsoleStore()).listConfigurations();

export const loadConfiguration = (prefix: Bytes): Promise<Configuration> =>
  reader.readConfiguration(prefix).catch(rethrowForUser);

export interface PastRelease extends StoredRelease {
  /** Unix milliseconds. */
  readonly time: number;
  /** The name is '' if anonymous. */
  readonly author: RecordEditor;
  readonly editors: Editors<RecordEditor>;
}

/**
 * Yields pages of releases, newest first. Prefers the author and time recorded by the store over those claimed by the
 * publisher.
 */
export async function* pagePastReleases(prefix: Bytes): AsyncGenerator<PastRelease[], void> {
  for await (const releases of reader.readHistoryPages(prefix)) {
    const creators = await readChangeAuthors(releases.map(({ creation }) => creation));
    yield await Promise.all(
      releases.map(async (release, i) => {
        const creator = creators[i];
        const { writes, isComplete } = await reader.listRewrites(release);
        return {
          ...release,
          time: creator?.time.getTime() ?? Date.parse(release.record.at),
          author: creator?.name ? creator : { name: release.record.by, claimed: true },
          editors: listEditors(creator, writes.length === 0 ? [] : await readChangeAuthors(writes), isComplete),
        };
      }),
    );
  }
}
