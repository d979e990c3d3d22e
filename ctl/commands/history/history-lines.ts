/**
 * Formats a single key's history in the version 0.1.0 format, with the newest change last. Scripts parse these lines,
 * for example to find a revision for `rosterctl restore`.
 */
import { formatShortHexId, previewValue } from '../../output/text.ts';
import type { ChangeWithValue } from './values.ts';

/** `changes` must be ordered newest first. */
export function formatHistoryLines(changes: readonly ChangeWithValue[]): string[] {
  return changes.map(formatLine).reverse();
}

function formatLine({ type, revision, createdRevision, version, lease = 0n, value }: ChangeWithValue): string {
  if (type === 'delete') return `revision ${revision}: deleted`;
  const action = createdRevision === revision ? 'created' : `put, version ${version}`;
  const leased = lease === 0n ? '' : `, lease ${formatShortHexId(lease)}`;
  return `revision ${revision}: ${action}${leased}: ${value === undefined ? '' : previewValue(value)}`;
}
