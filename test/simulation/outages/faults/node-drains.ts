/** Drains whole nodes, on which instances then start. */
import { del, put } from '../../../../client/kv/txn.ts';
import { formatNodeDrainKey, NODE_DRAIN_RECORD } from '../../../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX } from '../../../../model/services/override.ts';
import type { Host } from '../system/host.ts';
import type { Fault, FaultContext } from './context.ts';
import { setRegistered } from './processes.ts';

/** Like `node drain` and `node resume`, writes the node's record and its registered instances' overrides at once. */
function setNodeDrained(context: FaultContext, host: Host, node: string, isDrained: boolean): Promise<void> {
  return context.operate(async (client) => {
    if (isDrained && context.fleet.store.isFull) return;
    const instances = host.instances.filter((each) => each.node === node && !(isDrained && each.isDeregistered));
    for (const instance of instances) instance.isDrained = isDrained;
    context.note(`${isDrained ? 'drain' : 'resume'} the node ${node}`);
    const keys = [formatNodeDrainKey(node), ...instances.map(({ fullName }) => OVERRIDES_PREFIX + fullName)];
    await client.txn({ success: keys.map((key) => (isDrained ? put(key, Buffer.from(NODE_DRAIN_RECORD)) : del(key))) });
  });
}

export const NODE_DRAIN_FAULTS = {
  /** The host is not locked, so its agent may be restarted, killed or partitioned during the drain. */
  async drainNodes(context) {
    const host = context.pick(context.fleet.hosts);
    const node = host.name;
    const late = context.pick(host.instances);
    await context.runIfUnlocked(late, async () => {
      const wasRegistered = !late.isDeregistered;
      setRegistered(context, late, false);
      await context.wait();
      await setNodeDrained(context, host, node, true);
      await context.wait();
      setRegistered(context, late, wasRegistered);
      await context.wait();
      await setNodeDrained(context, host, node, false);
    });
  },
} satisfies Record<string, Fault>;
