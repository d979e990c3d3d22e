/** Commands of an operator, both intended and accidental. */
import type { Client } from '../../../client/client.ts';
import { forgetInstances } from '../../../client/holds/forget.ts';
import { RosterError } from '../../../core/errors.ts';
import { DEFAULT_PREFIXES } from '../../../model/services/layout.ts';
import { OVERRIDES_PREFIX, writeOverride } from '../../../model/services/override.ts';
import type { Instance } from '../system/instance.ts';
import type { Fault, FaultContext } from './context.ts';

/** Waits until the store is serving, and keeps it so, because the outcome of a command must be certain. */
function operate(context: FaultContext, command: (client: Client) => Promise<unknown>): Promise<void> {
  return context.whenFree(context.fleet.store, () => context.fleet.operate(command));
}

export const OPERATOR_FAULTS = {
  async drainInstances(context) {
    const { name } = context.pick(context.fleet.instances);
    const chosen = context.pickSome(context.fleet.instances.filter((instance) => instance.name === name));
    const setDrained = (isDrained: boolean) =>
      operate(context, async (client) => {
        for (const instance of chosen) {
          const key = OVERRIDES_PREFIX + instance.fullName;
          instance.isDrained = isDrained;
          context.note(`${isDrained ? 'drain' : 'resume'} ${instance.id}`);
          await (isDrained ? client.put(key, writeOverride({ state: 'draining' })!) : client.delete(key));
        }
      });
    await setDrained(true);
    await context.wait();
    await setDrained(false);
  },

  forgetService: (context) =>
    operate(context, async (client) => {
      const { instances, store } = context.fleet;
      const { name } = context.pick(instances);
      const isExpired = ({ fullName }: Instance) =>
        Object.values(DEFAULT_PREFIXES).every((prefix) => store.get(`${prefix}/${fullName}`) === undefined);
      for (const instance of instances) if (instance.name === name && isExpired(instance)) instance.isForgotten = true;
      context.note(`forget ${name}`);
      await forgetInstances(client, name);
    }),

  compactStore: (context) =>
    operate(context, async (client) => {
      context.note('compact the store');
      await client.compact(context.fleet.store.revision).catch((error: unknown) => {
        if (!(error instanceof RosterError && error.code === 'Compacted')) throw error;
      });
    }),

  deletePrefix: (context) =>
    operate(context, async (client) => {
      const prefix = context.pick(['/services/', '/services/web/', '/catalog/', '/_roster/holds/', '/']);
      if (prefix === '/') for (const instance of context.fleet.instances) instance.isDrained = false;
      context.checker.noteDeletion({ includesMarkers: '/_roster/holds/'.startsWith(prefix) });
      context.note(`del --prefix ${prefix}`);
      await client.delete(prefix, { prefix: true });
    }),
} satisfies Record<string, Fault>;
