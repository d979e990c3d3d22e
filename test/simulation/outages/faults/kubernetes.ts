/** Faults in the replicas that register pods. Any run that includes them has a Kubernetes cluster. */
import type { Fault, FaultContext } from './context.ts';
import { cutOff } from './network.ts';

const pickReplicas = (context: FaultContext) => context.pickSome(context.fleet.kubernetes!.replicas);

export const KUBERNETES_FAULTS = {
  partitionReplicas: (context) => cutOff(context, pickReplicas(context), context.pick(['the store', 'the API server'])),

  async restartReplicas(context) {
    const restarts = pickReplicas(context).map((replica) =>
      context.runIfUnlocked(replica, async () => {
        const isGraceful = context.prng.int(2) === 0;
        const stopped = isGraceful ? replica.stop() : replica.kill();
        context.note(`${isGraceful ? 'stop' : 'kill'} ${replica.name}`);
        await stopped;
        await context.wait();
        await replica.start();
        context.note(`start ${replica.name}`);
      }),
    );
    await Promise.all(restarts);
  },
} satisfies Record<string, Fault>;
