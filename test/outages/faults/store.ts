/** Failures of the store, and the loss of its history. */
import { nowMs } from '../platform/scheduler.ts';
import type { Fault, FaultContext } from './context.ts';

const BUMP_REVISION = 1_000;

function withStoreDown(context: FaultContext, replaceData: () => void): Promise<void> {
  const { store } = context.fleet;
  return context.ifFree(store, async () => {
    store.kill();
    context.note('kill the store');
    await context.wait();
    replaceData();
    await store.start();
    context.note('start the store');
  });
}

export async function backUp({ fleet, backups }: FaultContext): Promise<void> {
  const drained = fleet.instances.filter(({ isDrained }) => isDrained);
  backups.push({ ...(await fleet.store.backUp()), takenMs: nowMs(), drained });
}

export const STORE_FAULTS = {
  freezeStore: (context) =>
    context.ifFree(context.fleet.store, async () => {
      context.fleet.store.freeze();
      context.note('freeze the store');
      await context.wait();
      context.fleet.store.resume();
      context.note('resume the store');
    }),

  restartStore: (context) => withStoreDown(context, () => {}),

  restoreStore: (context) =>
    withStoreDown(context, () => {
      const { fleet, backups, checker } = context;
      const backup = context.pick(backups);
      const bump = context.pick([0, 0, BUMP_REVISION]);
      fleet.store.restore(backup, bump);
      // Later backups belong to the abandoned history.
      backups.length = backups.indexOf(backup) + 1;
      for (const instance of fleet.instances) instance.isDrained = backup.drained.includes(instance);
      checker.noteRollback(backup.takenMs);
      context.note(`restore the backup from ${backup.takenMs / 1_000} s, and bump the revision by ${bump}`);
    }),

  rebuildStore: (context) =>
    withStoreDown(context, () => {
      context.fleet.store.wipe();
      for (const instance of context.fleet.instances) instance.isDrained = false;
      context.checker.noteRollback(undefined);
      context.note('delete the data of the store');
    }),
} satisfies Record<string, Fault>;
