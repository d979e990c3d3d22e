/** Pins the values that `--wait` waits for, and detects that another client has replaced them. */
import type { ByteText } from '../byte-text.ts';
import type { Configuration } from '../releases/reader.ts';
import { getCanaryRelease, getStableRelease, type ReleaseState } from '../releases/state.ts';
import type { Write } from '../store.ts';

/** What a command knows about its own change. */
export interface OwnChange {
  /** The canary release that it has started, or otherwise the stable release that it has left. */
  readonly release?: number | undefined;
  readonly writes?: readonly Pick<Write, 'key' | 'value'>[] | undefined;
}

export interface AwaitedChange {
  readonly release: number;
  /** Undefined for a key that must not exist. */
  readonly values: ReadonlyMap<ByteText, ByteText | undefined>;
}

export const getNewestRelease = (state: ReleaseState): number => getCanaryRelease(state) ?? getStableRelease(state);

/** `initial` was read after the change. A release covers all keys, except those that come and go with a lease. */
export function pinChange(initial: Configuration, { release, writes = [] }: OwnChange): AwaitedChange {
  const released = initial.kind === 'unreleased' ? [] : [...initial.entries.values()].filter(({ leaseId }) => !leaseId);
  return {
    release: release ?? getNewestRelease(initial),
    values: new Map([...released, ...writes].map(({ key, value }) => [key, value])),
  };
}

export function findOverwrittenKey({ values }: AwaitedChange, { entries }: Configuration): ByteText | undefined {
  for (const [key, value] of values) if (entries.get(key)?.value !== value) return key;
  return undefined;
}
