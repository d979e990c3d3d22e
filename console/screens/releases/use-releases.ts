/** Reads the releases of the open configuration, and what has changed since the last one. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { drifted, valuesByKey } from '../../../model/releases/released-values.ts';
import type { Released } from '../../releases/configurations.ts';
import { type PastRelease, readAllReleases } from '../../releases/past-releases.ts';
import type { Bytes } from '../../store/bytes.ts';
import { Mirror } from '../../store/mirror.ts';

/** Pairs that one request reads. */
const PAGE = 500;

/** The latest first. */
export function useReleases({ prefix, record, canary }: Released): {
  readonly releases: readonly PastRelease[];
  readonly error: unknown;
} {
  const [releases, set] = useState<readonly PastRelease[]>([]);
  const [error, setError] = useState<unknown>();
  const version = JSON.stringify([record, canary]);
  useEffect(() => {
    let over = false;
    const found = new Map<number, PastRelease>();
    const add = (some: readonly PastRelease[]) => {
      for (const release of some) found.set(release.number, release);
      // Those of the last time stay until they are read anew.
      set((before) => {
        const all = new Map([...before.map((each) => [each.number, each] as const), ...found]);
        return [...all.values()].sort((a, b) => b.number - a.number);
      });
    };
    readAllReleases(prefix, add, () => over).then(
      () => {
        if (over) return;
        set([...found.values()]);
        setError(undefined);
      },
      (reason) => {
        if (!over) setError(reason);
      },
    );
    return () => {
      over = true;
    };
  }, [prefix, version]);
  return { releases, error };
}

/** Keys that were changed without a release. */
export function useDrift({ prefix, record }: Released, releases: readonly PastRelease[]): readonly Bytes[] {
  const mirror = useMemo(() => new Mirror(PAGE), [prefix]);
  useEffect(() => mirror.follow([prefix]), [mirror]);
  const current = releases.find(({ number }) => number === record.release);
  const released = useMemo(() => current && valuesByKey(current.record, prefix), [current]);
  const { value: pairs } = mirror.pairs;
  return useMemo(() => {
    if (released === undefined || mirror.state.value !== 'ready') return [];
    const present = new Map(Array.from(pairs, ([key, { value }]) => [key, value]));
    return drifted(released, present, (a, b) => a === b);
  }, [released, pairs, mirror.state.value]);
}
