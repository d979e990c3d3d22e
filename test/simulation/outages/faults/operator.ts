/** Operator commands, both intentional and accidental. */
import { forgetInstances } from '../../../../client/registration/forget.ts';
import { runWriterRound } from '../../../../client/registration/prune-writers.ts';
import { RosterError } from '../../../../core/errors.ts';
import { DEFAULT_PREFIXES } from '../../../../model/services/layout.ts';
import { OVERRIDES_PREFIX, serializeOverride } from '../../../../model/services/override.ts';
import type { Instance } from '../system/instance.ts';
import type { Fault, FaultContext } from './context.ts';

/** A full store rejects a drain but still allows a resume. */
export function setDrained(context: FaultContext, instances: readonly Instance[], isDrained: boolean): Promise<void> {
  return context.operate(async (client) => {
    if (isDrained && context.fleet.store.isFull) return;
    for (const instance of instances) {
      const key = OVERRIDES_PREFIX + instance.fullName;
      instance.isDrained = isDrained;
      context.note(`${isDrained ? 'drain' : 'resume'} ${instance.id}`);
      await (isDrained ? client.put(key, serializeOverride({ state: 'draining' })!) : client.delete(key));
    }
  });
}

export const OPERATOR_FAULTS = {
  async drainInstances(context) {
    const chosen = context.pickInstances();
    await setDrained(context, chosen, true);
    await context.wait();
    await setDrained(context, chosen, false);
  },

  forgetService: (context) =>
    context.operate(async (client) => {
      const { instances, store } = context.fleet;
      if (store.isFull) return;
      const { name } = context.pick(instances);
      const isExpired = ({ fullName }: Instance) =>
        Object.values(DEFAULT_PREFIXES).every((prefix) => store.get(`${prefix}/${fullName}`) === undefined);
      for (const instance of instances) if (instance.name === name && isExpired(instance)) instance.isForgotten = true;
      context.note(`forget ${name}`);
      await forgetInstances(client, name);
    }),

  /** Spares no stopped writer, as if other processes had already filled the quota. */
  async pruneWriters(context) {
    const runRound = () =>
      context.operate(async (client) => {
        if (context.fleet.store.isFull) return;
        context.note('prune the writers');
        await runWriterRound(client, 0);
      });
    await runRound();
    await context.wait();
    await runRound();
  },

  compactStore: (context) =>
    context.operate(async (client) => {
      context.checker.noteCompaction();
      context.note('compact the store');
      await client.compact(context.fleet.store.revision).catch((error: unknown) => {
        if (!(error instanceof RosterError && error.code === 'Compacted')) throw error;
      });
    }),

  deletePrefix: (context) =>
    context.operate(async (client) => {
      const prefix = context.pick(['/services/', '/services/web/', '/catalog/', '/_roster/holds/', '/']);
      if (prefix === '/') for (const instance of context.fleet.instances) instance.isDrained = false;
      context.checker.noteDeletion({ includesMarkers: '/_roster/holds/'.startsWith(prefix) });
      context.note(`del --prefix ${prefix}`);
      await client.delete(prefix, { prefix: true });
    }),
} satisfies Record<string, Fault>;
