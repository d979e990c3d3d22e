/** Decides whether the stable release has failed, and records that when the release is replaced. */
import { decodeUtf8 } from '../byte-text.ts';
import { buildFailureWrite, readFailedReleases } from '../releases/failures.ts';
import type { Publication } from '../releases/publication.ts';
import type { Configuration } from '../releases/reader.ts';
import { getStableRelease } from '../releases/state.ts';
import { isCanaryTrack } from '../rollouts/change.ts';
import { type HaltSource, readRollouts } from '../rollouts/ended-halts.ts';
import type { GroupProgress, ReportedHalt } from '../rollouts/progress.ts';
import { readIfPermitted, type Store } from '../store.ts';
import { hasUnreleasedValues } from './rows.ts';

/** A release has failed if a failure has halted it, and no group has completed it. `groups` must have no ended halts. */
export function hasStableReleaseFailed(configuration: Configuration, groups: readonly GroupProgress[]): boolean {
  const [prefix, release] = [decodeUtf8(configuration.prefix) ?? '', getStableRelease(configuration)];
  const isCause = (group: GroupProgress, { record, pause }: ReportedHalt): boolean => {
    if (pause !== undefined) return false;
    // Another prefix's group may have halted because of its own keys.
    if (record === undefined) return group.records.some(({ runs = release }) => runs !== release);
    if (isCanaryTrack(record.change.track)) return false;
    const previous = record.previous?.releases[prefix];
    return previous === undefined ? !hasUnreleasedValues(configuration) : previous !== release;
  };
  const isHalted = (group: GroupProgress): boolean => group.halts.some((halt) => isCause(group, halt));
  const isComplete = ({ records }: GroupProgress): boolean =>
    records.length > 0 && records.every((each) => each.state === 'current' && each.release === release);
  return release > 0 && groups.some(isHalted) && !groups.some((group) => !isHalted(group) && isComplete(group));
}

/** A halt ends with the next change, so the publication that replaces a failed release must record the failure. */
export async function withFailedRelease(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
  publication: Publication,
): Promise<Publication> {
  const { prefix } = configuration;
  if (configuration.kind === 'unreleased') return publication;
  const groups = (await readIfPermitted(store, readRollouts(store, source, prefix))) ?? [];
  if (!hasStableReleaseFailed(configuration, groups)) return publication;
  const write = buildFailureWrite(prefix, await readFailedReleases(store, prefix), configuration.record.release);
  return { ...publication, writes: [...publication.writes, write] };
}
