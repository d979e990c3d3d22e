/** Loads a configuration's data for the releases screen and reloads it when the configuration's records change. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { formatCanaryKey, formatConfigurationKey } from '../../../model/releases/key-layout.ts';
import { type Outcomes, readOutcomes } from '../../../model/releases/outcomes.ts';
import type { Configuration, ReleaseStatus } from '../../../model/releases/reader.ts';
import { configurationsMirror, orphanedPrefixes } from '../../releases/configurations.ts';
import { listReadableConfigurations, type PastRelease, pagePastReleases, reader } from '../../releases/reader.ts';
import type { Bytes } from '../../store/bytes.ts';
import { PairMirror } from '../../store/mirror.ts';
import { ConsoleStore } from '../../store/model-store.ts';

/** Keys per request. */
const PAGE_SIZE = 500;

export interface LoadedReleases {
  /** Undefined until the first load. */
  readonly status: ReleaseStatus | undefined;
  /** Newest first. */
  readonly releases: readonly PastRelease[];
  /** Whether `releases` is complete and current. */
  readonly isLoaded: boolean;
  /** Omits the stable release. */
  readonly outcomes: Outcomes;
  readonly error: unknown;
}

export function useReleases(prefix: Bytes): LoadedReleases {
  const [status, setStatus] = useState<ReleaseStatus>();
  const [releases, setReleases] = useState<readonly PastRelease[]>([]);
  const [outcomes, setOutcomes] = useState<Outcomes>(new Map());
  const [loadedRevisions, setLoadedRevisions] = useState<string>();
  const [error, setError] = useState<unknown>();
  const { value: pairs } = configurationsMirror.pairs;
  const revisions = [formatConfigurationKey(prefix), formatCanaryKey(prefix)].map((key) => pairs.get(key)?.modRevision);
  useEffect(() => {
    let isObsolete = false;
    const load = async () => {
      const [current, recorded] = await Promise.all([
        reader.readStatus(prefix),
        readOutcomes(new ConsoleStore(), prefix),
      ]);
      if (isObsolete) return;
      setStatus(current);
      setOutcomes(recorded);
      const loaded: PastRelease[] = [];
      for await (const page of pagePastReleases(prefix)) {
        if (isObsolete) return;
        loaded.push(...page);
        // Older releases from the previous load stay visible until their page arrives.
        const oldest = loaded.at(-1)?.number ?? Number.POSITIVE_INFINITY;
        const newer = [...loaded];
        setReleases((before) => [...newer, ...before.filter(({ number }) => number < oldest)]);
      }
      if (isObsolete) return;
      setReleases(loaded);
      setLoadedRevisions(revisions.join());
      setError(undefined);
    };
    load().catch((reason: unknown) => isObsolete || setError(reason));
    return () => {
      isObsolete = true;
    };
  }, [prefix, ...revisions]);
  return { status, releases, isLoaded: loadedRevisions === revisions.join(), outcomes, error };
}

/**
 * Looks for {@link orphanedPrefixes} whenever a configuration record changes. Returns false until the first search completes.
 */
export function useOrphanedPrefixes(): boolean {
  const [isKnown, setKnown] = useState(false);
  const { value: pairs } = configurationsMirror.pairs;
  useEffect(() => {
    let isObsolete = false;
    const search = async () => {
      // The configurations mirror already reports these errors.
      const all = await listReadableConfigurations().catch(() => []);
      if (isObsolete) return;
      orphanedPrefixes.value = all.filter((prefix) => !pairs.has(formatConfigurationKey(prefix)));
      setKnown(true);
    };
    void search();
    return () => {
      isObsolete = true;
    };
  }, [pairs]);
  return isKnown;
}

/** The live keys; undefined until they are loaded. */
export function useEntries(prefix: Bytes): Configuration['entries'] | undefined {
  const mirror = useMemo(() => new PairMirror(PAGE_SIZE), [prefix]);
  useEffect(() => mirror.watchPrefixes([prefix]), [mirror]);
  return mirror.state.value === 'ready' ? mirror.pairs.value : undefined;
}
