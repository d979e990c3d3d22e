/** Finds the write that set an override's state, even if a later weight change masks it. */
import { InvalidRecord } from '../invalid-record.ts';
import { type Override, parseOverride } from '../services/override.ts';

/** Limit on the earlier versions that are read for one override. */
const VERSIONS_MAX = 20;

export interface OverrideVersion {
  readonly value: string;
  readonly modRevision: number;
  readonly version: number;
}

function parseOverrideVersion({ value }: OverrideVersion): Override {
  const override = parseOverride(value);
  return override instanceof InvalidRecord ? {} : override;
}

/**
 * Returns the revision of the write that set the state, or undefined if it is no longer in the history. `readAt`
 * returns undefined for a compacted revision.
 */
export async function findStateRevision(
  current: OverrideVersion,
  readAt: (revision: number) => Promise<OverrideVersion | undefined>,
): Promise<number | undefined> {
  let later = current;
  for (let read = 0; read < VERSIONS_MAX; read++) {
    const { state, weight } = parseOverrideVersion(later);
    if (later.version === 1 || state === undefined) return later.modRevision;
    const earlier = await readAt(later.modRevision - 1);
    if (earlier === undefined) return weight === undefined ? later.modRevision : undefined;
    if (parseOverrideVersion(earlier).state !== state) return later.modRevision;
    later = earlier;
  }
  return undefined;
}
