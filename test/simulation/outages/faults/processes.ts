/** Failures and restarts of agents, readers, instances and hosts. */
import { partition } from '../platform/network.ts';
import type { Host } from '../system/host.ts';
import type { Instance } from '../system/instance.ts';
import type { Fault, FaultContext } from './context.ts';

const RESTART_MS = [200, 3_000] as const;
const FLAP_MS = [500, 6_000] as const;

/** Applies `fault` to one, some or all hosts concurrently, then restarts their agents. */
export function onHosts(fault: (context: FaultContext, host: Host) => Promise<void>): Fault {
  return async (context) => {
    const run = async (host: Host) => {
      await fault(context, host);
      await host.startAgent();
      context.note(`start the agent of ${host.name}`);
    };
    await Promise.all(
      context.pickSome(context.fleet.hosts).map((host) => context.runIfUnlocked(host, () => run(host))),
    );
  };
}

/** Applies `fault` to one, some or all instances of a service concurrently. */
export function onInstances(fault: (context: FaultContext, instance: Instance) => Promise<void>): Fault {
  return async (context) => {
    await Promise.all(
      context.pickInstances().map((instance) => context.runIfUnlocked(instance, () => fault(context, instance))),
    );
  };
}

export function setRegistered(context: FaultContext, instance: Instance, isRegistered: boolean): void {
  instance.isDeregistered = !isRegistered;
  context.checker.findTruth(instance).registrar.reportInstances();
  context.note(`${isRegistered ? 'register' : 'deregister'} ${instance.id}`);
}

async function failCheck(context: FaultContext, instance: Instance, durationMs?: typeof FLAP_MS): Promise<void> {
  instance.isHealthy = false;
  context.note(`fail the check of ${instance.id}`);
  await context.wait(durationMs);
  instance.isHealthy = true;
  context.note(`pass the check of ${instance.id}`);
}

export const PROCESS_FAULTS = {
  restartAgents: onHosts(async (context, host) => {
    const stopped = host.stopAgent('restart');
    context.note(`stop the agent of ${host.name} for a restart`);
    await stopped;
    await context.wait(RESTART_MS);
  }),

  stopAgents: onHosts(async (context, host) => {
    const stopped = host.stopAgent('release');
    context.note(`stop the agent of ${host.name}`);
    await stopped;
    context.note(`the agent of ${host.name} has exited`);
    await context.wait();
  }),

  killAgents: onHosts(async (context, host) => {
    host.killAgent();
    context.note(`kill the agent of ${host.name}`);
    await context.wait();
  }),

  killHosts: onHosts(async (context, host) => {
    const heal = partition((ip) => ip === host.ip);
    host.killAgent();
    for (const instance of host.instances) instance.kill();
    context.note(`power off ${host.name}`);
    await context.wait();
    heal();
    for (const instance of host.instances) instance.start();
    context.note(`power on ${host.name}`);
  }),

  killInstances: onInstances(async (context, instance) => {
    instance.kill();
    context.note(`kill ${instance.id}`);
    await context.wait();
    // If its address has been taken over, the instance restarts with its host instead.
    if (context.checker.findTruth(instance).successor === undefined) instance.start();
    context.note(`start ${instance.id}`);
  }),

  deregisterInstances: onInstances(async (context, instance) => {
    setRegistered(context, instance, false);
    await context.wait();
    // Leave some instances deregistered so that the final state differs from the initial state.
    if (context.prng.int(4) !== 0) setRegistered(context, instance, true);
  }),

  failChecks: onInstances((context, instance) => failCheck(context, instance)),

  flapChecks: onInstances(async (context, instance) => {
    for (let flaps = 2 + context.prng.int(6); flaps > 0; flaps--) {
      await failCheck(context, instance, FLAP_MS);
      await context.wait(FLAP_MS);
    }
  }),

  async restartReaders(context) {
    const restarts = context.pickSome(context.fleet.readers).map((reader) =>
      context.runIfUnlocked(reader, async () => {
        reader.kill();
        context.note(`kill ${reader.name}`);
        await context.wait(context.pick([RESTART_MS, RESTART_MS, undefined]));
        await reader.start();
        context.note(`start ${reader.name}`);
      }),
    );
    await Promise.all(restarts);
  },
} satisfies Record<string, Fault>;
