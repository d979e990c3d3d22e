/** Live view of the rollout groups that the user may read. Not part of the initial bundle. */
import { computed, effect, signal, untracked } from '@preact/signals';
import { SUBSCRIBERS_PREFIX } from '../../model/releases/report.ts';
import { keepOpenHalts, listHaltIds, withoutEndedHalts } from '../../model/rollouts/ended-halts.ts';
import { type GroupProgress, summarizeRollouts } from '../../model/rollouts/progress.ts';
import type { Bytes } from '../store/bytes.ts';
import { withRefCount } from '../store/ref-count.ts';
import { haltSource } from './halt-source.ts';
import { subscribers } from './records.ts';

/** A halt can end without its record changing, if no instance is running to remove the record. */
export const RECHECK_MS = 5000;

const storedRollouts = computed(() => summarizeRollouts(subscribers.pairs.value.values()));
const storedHaltIds = computed(() => listHaltIds(storedRollouts.value).join());
/** The stored halts and crashes that were last checked, and the subset that is still in effect. */
const checkedHalts = signal<{ readonly ids: string; readonly open: ReadonlySet<string> }>({ ids: '', open: new Set() });
const recheckRequests = signal(0);

const keepChecked = (group: GroupProgress): GroupProgress => keepOpenHalts(group, checkedHalts.value.open);

export const rollouts = computed((): readonly GroupProgress[] => storedRollouts.value.map(keepChecked));

/** The groups that read `prefix`, without the records under their other prefixes, which refer to other releases. */
export function listRolloutsUnder(prefix: Bytes): GroupProgress[] {
  const pairs = [...subscribers.pairs.value.values()].filter(({ key }) => key.startsWith(SUBSCRIBERS_PREFIX + prefix));
  return summarizeRollouts(pairs).map(keepChecked);
}

/** Call this after a write that may have ended a halt. */
export function recheckHalts(): void {
  recheckRequests.value = recheckRequests.peek() + 1;
}

export const areRolloutsKnown = computed(
  () => subscribers.state.value !== 'reading' && checkedHalts.value.ids === storedHaltIds.value,
);

export const watchRollouts = withRefCount(() => {
  const stops = [subscribers.watchReadable([SUBSCRIBERS_PREFIX]), effect(pollHalts)];
  return () => {
    for (const stop of stops) stop();
  };
});

function pollHalts(): () => void {
  const ids = storedHaltIds.value;
  // oxlint-disable-next-line no-meaningless-void-operator -- reading a signal subscribes to it
  void recheckRequests.value;
  let isStopped = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const check = async () => {
    // A halt that cannot be checked stays visible.
    const groups = await Promise.all(
      storedRollouts.value.map((group) => withoutEndedHalts(haltSource, group).catch(() => group)),
    );
    if (isStopped) return;
    checkedHalts.value = { ids, open: new Set(listHaltIds(groups)) };
    if (ids !== '') timer = setTimeout(() => void check(), RECHECK_MS);
  };
  void untracked(check);
  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}
