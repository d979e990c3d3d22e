/** Suggests commands to undo a failed change. */
import { byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import type { ReleaseState } from '../../../model/releases/state.ts';
import { matchesStamps } from '../../../model/rollouts/change.ts';
import type { Turn } from '../../../model/rollouts/records.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';

/** `turn` is the failed turn. It records what has changed, under any prefix, since the last known good values. */
export function suggestUndo(state: ReleaseState, turn?: Pick<Turn, 'change' | 'previous'>): string[] {
  const quotedPrefix = shellQuoteKey(state.prefix);
  if (state.kind === 'canary') return [`rosterctl config abort ${quotedPrefix}`];
  const rollback =
    state.kind === 'stable' && state.record.previous > 0 ? [`rosterctl config rollback ${quotedPrefix}`] : [];
  const { change, previous } = turn ?? {};
  if (change === undefined || previous === undefined) return rollback;
  const changed = Object.entries(change.stamps).filter(
    ([range, stamp]) => !matchesStamps({ [range]: stamp }, previous.stamps),
  );
  const steps = changed.map(([range]) => {
    const [prefix, good = 0] =
      Object.entries(previous.releases).find(([releasePrefix]) => `${range}/`.startsWith(releasePrefix)) ?? [];
    if (prefix === undefined || good === 0)
      return `restore the previous values of ${formatDisplayKey(utf8ToByteString(range))}`;
    const isDrift = change.releases[prefix] === good;
    const isPrevious =
      state.kind === 'stable' && prefix === byteStringToUtf8(state.prefix) && state.record.previous === good;
    const flags = isDrift ? ` --to ${good} --force` : isPrevious ? '' : ` --to ${good}`;
    return `rosterctl config rollback ${shellQuoteKey(utf8ToByteString(prefix))}${flags}`;
  });
  if (change.local !== previous.local) steps.push('restore the previous templates');
  return steps.length > 0 ? [...new Set(steps)] : rollback;
}
