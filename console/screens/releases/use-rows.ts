/** Keeps a prefix's rows current, from the same inputs as `rosterctl config status`. */
import { useComputed } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import type { Configuration } from '../../../model/releases/reader.ts';
import type { ReleaseState } from '../../../model/releases/state.ts';
import { listRows, type Reports, type Row } from '../../../model/rollout-status/rows.ts';
import type { Stamps } from '../../../model/rollouts/change.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { haltSource } from '../../fleet/halt-source.ts';
import { listRolloutsUnder, RECHECK_MS, recheckHalts } from '../../fleet/rollouts.ts';
import { findSubscribers } from '../../releases/configurations.ts';

export interface ReportsWithRows extends Reports {
  readonly rows: readonly Row[];
}

type Entries = Configuration['entries'];

/** The prefix must not change between renders. A change of `entries`, the live keys, refreshes the rows at once. */
export function useRows(state: ReleaseState, hasDrift: boolean, entries?: Entries): ReportsWithRows {
  const groups = useComputed(() => listRolloutsUnder(state.prefix)).value;
  const subscribers = state.kind === 'unreleased' ? [] : findSubscribers(state);
  const stamps = useStamps(groups, entries);
  useEffect(recheckHalts, [entries, state.kind]);
  return { subscribers, groups, rows: listRows({ stamps, hasDrift }, { subscribers, groups }) };
}

/** Polls, because members also read ranges that the screen does not watch. */
function useStamps(groups: readonly GroupProgress[], entries: Entries | undefined): Stamps | undefined {
  const [current, setCurrent] = useState<Stamps>();
  const reported = groups.flatMap(({ records }) => records.flatMap(({ stamps }) => Object.entries(stamps)));
  useEffect(() => {
    let isObsolete = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const ranges = [...new Set(reported.map(([range]) => range))];
    const read = async () => {
      // The previous stamps stay in use until the cluster is reachable again.
      const stamps = await haltSource.readStamps(ranges).catch(() => undefined);
      if (isObsolete) return;
      if (stamps !== undefined) setCurrent(stamps);
      if (ranges.length > 0) timer = setTimeout(() => void read(), RECHECK_MS);
    };
    void read();
    return () => {
      isObsolete = true;
      clearTimeout(timer);
    };
  }, [[...new Set(reported.map(String))].sort().join(), entries]);
  return current;
}
