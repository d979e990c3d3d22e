/**
 * Formats a single key's history in the version 0.1.0 format, with the newest change last. Scripts parse these lines,
 * for example to find a revision for `rosterctl restore`.
 */
import { preview, shortHexId } from '../../output/text.ts';
import type { Valued } from './values.ts';

/** `changes` must be ordered newest first. */
export function historyLines(changes: readonly Valued[]): string[] {
  return changes.map(lineOf).reverse();
}

function lineOf({ type, revision, createdRevision, version, lease = 0n, value }: Valued): string {
  if (type === 'delete') return `revision ${revision}: deleted`;
  const what = createdRevision === revision ? 'created' : `put, version ${version}`;
  const leased = lease === 0n ? '' : `, lease ${shortHexId(lease)}`;
  return `revision ${revision}: ${what}${leased}: ${value === undefined ? '' : preview(value)}`;
}
