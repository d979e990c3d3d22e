/** Store failures, including loss of history. */
import { nowMs } from '../platform/scheduler.ts';
import type { Fault, FaultContext, RecordedBackup } from './context.ts';

/** Readers recognize the large revision bump as a restore but mistake the small one for a compaction. */
const [SMALL_BUMP, LARGE_BUMP] = [1_000, 1_000_000_000];
const LAGGING_PREFIXES = ['/services/', '/catalog/', '/_roster/holds/', '/_roster/overrides/', '/_roster/nodes/'];
const LAG_MS_MAX = 400;
const [QUOTA_LOCK, WATCHES_LOCK] = [{}, {}];

function withStoreDown(context: FaultContext, replaceData: () => void): Promise<void> {
  const { store } = context.fleet;
  return context.runIfUnlocked(store, async () => {
    store.kill();
    context.note('kill the store');
    await context.wait();
    replaceData();
    await store.start();
    context.note('start the store');
  });
}

/** Takes a backup. Skipped while any permission is revoked, because a restore would revoke it again. */
export function backUp(context: FaultContext): Promise<void> {
  const { store, instances, readers, hosts } = context.fleet;
  return context.runIfUnlocked(store, async () => {
    if (readers.some(({ denial }) => denial) || hosts.some(({ isDenied }) => isDenied)) return;
    const drained = instances.filter(({ isDrained }) => isDrained).map(({ fullName }) => fullName);
    context.backups.push({ ...(await store.backUp()), takenMs: nowMs(), drained });
  });
}

export function restore(context: FaultContext, preferred?: RecordedBackup): Promise<void> {
  return withStoreDown(context, () => {
    const { fleet, backups, checker } = context;
    const backup = backups.find((candidate) => candidate === preferred) ?? context.pick(backups);
    const bump = context.pick([0, 0, SMALL_BUMP, LARGE_BUMP]);
    fleet.store.restore(backup, bump);
    // Later backups belong to the abandoned history.
    backups.length = backups.indexOf(backup) + 1;
    for (const instance of fleet.instances) instance.isDrained = backup.drained.includes(instance.fullName);
    checker.noteRollback(backup.takenMs);
    if (bump === SMALL_BUMP) checker.noteCompaction();
    context.note(`restore the backup from ${backup.takenMs / 1_000} s, and bump the revision by ${bump}`);
  });
}

export const STORE_FAULTS = {
  freezeStore: (context) =>
    context.runIfUnlocked(context.fleet.store, async () => {
      context.fleet.store.freeze();
      context.note('freeze the store');
      await context.wait();
      context.fleet.store.resume();
      context.note('resume the store');
    }),

  restartStore: (context) => withStoreDown(context, () => {}),

  restoreStore: (context) => restore(context),

  rebuildStore: (context) =>
    withStoreDown(context, () => {
      context.fleet.store.wipe();
      for (const instance of context.fleet.instances) instance.isDrained = false;
      context.checker.noteRollback(undefined);
      context.note('delete the data of the store');
    }),

  fillStore: (context) =>
    context.runIfUnlocked(QUOTA_LOCK, async () => {
      const setFull = (isFull: boolean) =>
        context.withLock(context.fleet.store, async () => {
          context.fleet.store.isFull = isFull;
          context.note(isFull ? 'fill the store' : 'free space in the store');
        });
      await setFull(true);
      await context.wait();
      await setFull(false);
    }),

  lagWatches: (context) =>
    context.runIfUnlocked(WATCHES_LOCK, async () => {
      const lag = { prefix: context.pick(LAGGING_PREFIXES), ms: 1 + context.prng.int(LAG_MS_MAX) };
      context.fleet.store.lag = lag;
      context.note(`delay the events of ${lag.prefix} by ${lag.ms} ms`);
      await context.wait([30_000, 150_000]);
      context.fleet.store.lag = undefined;
      context.note('stop delaying events');
    }),
} satisfies Record<string, Fault>;
