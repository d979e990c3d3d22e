/** Live view of the rollout groups that the user may read. Not part of the initial bundle. */
import { computed, effect, signal, untracked } from '@preact/signals';
import { SUBSCRIBERS_PREFIX } from '../../model/releases/report.ts';
import type { Stamp } from '../../model/rollouts/change.ts';
import { type HaltSource, withoutEndedHalts } from '../../model/rollouts/ended-halts.ts';
import { type GroupProgress, summarizeRollouts } from '../../model/rollouts/progress.ts';
import { fromText } from '../store/bytes.ts';
import { readAll, readKey, readPrefix } from '../store/keys.ts';
import { mayRead, mayReadKey } from '../store/permissions.ts';
import { withRefCount } from '../store/ref-count.ts';
import { StoreError } from '../store/session.ts';
import { PAGE_SIZE, subscribers } from './records.ts';

/** A halt can end without its record changing, if no instance is running to remove the record. */
const RECHECK_MS = 5000;
const LATEST_KEY_QUERY = { limit: '1', keys_only: true, sort_target: 'MOD', sort_order: 'DESCEND' };

const storedRollouts = computed(() => summarizeRollouts(subscribers.pairs.value.values()));
const listHaltIds = (groups: readonly GroupProgress[]): string[] =>
  groups.flatMap(({ halts }) => halts.flatMap(({ record }) => record?.id ?? []));
const storedHaltIds = computed(() => listHaltIds(storedRollouts.value).join());
/** The stored halts that were last checked, and the subset that is still in effect. */
const checkedHalts = signal<{ readonly ids: string; readonly open: readonly string[] }>({ ids: '', open: [] });

export const rollouts = computed((): readonly GroupProgress[] =>
  storedRollouts.value.map((group) => ({
    ...group,
    halts: group.halts.filter(({ record }) => record === undefined || checkedHalts.value.open.includes(record.id)),
  })),
);

export const areRolloutsKnown = computed(
  () => subscribers.state.value !== 'reading' && checkedHalts.value.ids === storedHaltIds.value,
);

export const watchRollouts = withRefCount(() => {
  const stops = [subscribers.watchReadable([SUBSCRIBERS_PREFIX]), effect(() => pollHalts(storedHaltIds.value))];
  return () => {
    for (const stop of stops) stop();
  };
});

function pollHalts(ids: string): () => void {
  let isStopped = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const check = async () => {
    // A halt that cannot be checked stays visible.
    const groups = await Promise.all(
      storedRollouts.value.map((group) => withoutEndedHalts(haltSource, group).catch(() => group)),
    );
    if (isStopped) return;
    checkedHalts.value = { ids, open: listHaltIds(groups) };
    if (ids !== '') timer = setTimeout(() => void check(), RECHECK_MS);
  };
  void untracked(check);
  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}

async function readKeyRange(range: string, revision: number) {
  const { pair } = await readKey(fromText(range), revision);
  return { pairs: pair === undefined ? [] : [pair], count: Number(pair !== undefined) };
}

const isPrefix = (range: string): boolean => range.endsWith('/');

const haltSource: HaltSource = {
  readValue: async (key) => (mayReadKey(key) ? (await readKey(key)).pair?.value : undefined),
  async readStamps(ranges) {
    const stamps: [string, Stamp][] = [];
    for (const range of ranges.filter((each) => (isPrefix(each) ? mayRead : mayReadKey)(fromText(each)))) {
      const { pairs, count } = await (isPrefix(range)
        ? readPrefix(fromText(range), LATEST_KEY_QUERY)
        : readKeyRange(range, 0));
      stamps.push([range, [pairs[0]?.modRevision ?? 0, count]]);
    }
    return Object.fromEntries(stamps);
  },
  async readRange(range, at) {
    try {
      return (await (isPrefix(range) ? readAll(fromText(range), PAGE_SIZE, { at }) : readKeyRange(range, at))).pairs;
    } catch (error) {
      if (error instanceof StoreError && /compacted|future revision/.test(error.message)) return undefined;
      throw error;
    }
  },
};
