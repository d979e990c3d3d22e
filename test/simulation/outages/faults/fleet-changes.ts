/** Fleet changes, and related fault sequences that would rarely occur by chance. */
import { TENANT_SERVICE } from '../outputs/output.ts';
import { partition } from '../platform/network.ts';
import { TENANT_USER } from '../system/fleet.ts';
import { Host } from '../system/host.ts';
import type { Fault, FaultContext } from './context.ts';
import { cutOff } from './network.ts';
import { OPERATOR_FAULTS, setDrained } from './operator.ts';
import { onHosts, onInstances, PROCESS_FAULTS, setRegistered } from './processes.ts';
import { backUp, restore, STORE_FAULTS } from './store.ts';

const AFTER_EXPIRY_MS = [18_000, 40_000] as const;
const LONG_DURATION_MS = [40_000, 150_000] as const;
const RESTORE_LOCK = {};

/** Registers spare instances of a service and later deregisters them. */
async function scaleUp(context: FaultContext, durationMs?: readonly [number, number]): Promise<void> {
  const { instances } = context.fleet.spareHost;
  const { name } = context.pick(instances);
  const additions = context.pickSome(instances.filter((instance) => instance.name === name)).map((instance) =>
    context.runIfUnlocked(instance, async () => {
      setRegistered(context, instance, true);
      await context.wait(durationMs);
      setRegistered(context, instance, false);
    }),
  );
  await Promise.all(additions);
}

async function runTenantAtAddress(context: FaultContext, host: Host): Promise<void> {
  const name = `tenant-${host.name}`;
  const tenant = new Host(name, host.ip, context.journal.createLogger(name), TENANT_USER);
  tenant.writesMarkers = context.prng.int(3) > 0;
  const truths = host.instances.map((instance) => context.checker.findTruth(instance));
  for (const { port } of host.instances) tenant.add(TENANT_SERVICE, port);
  for (const truth of truths) truth.noteTakeover(tenant);
  await tenant.startAgent();
  context.note(`start ${name} at the same addresses, ${tenant.writesMarkers ? 'with' : 'without'} hold markers`);
  await context.wait(LONG_DURATION_MS);
  await tenant.stopAgent('release');
  for (const instance of tenant.instances) instance.kill();
  for (const truth of truths) truth.noteTakeover(undefined);
  context.note(`stop ${name}`);
}

/** Stops agents long enough for a restore to bring their instances back and for those instances to expire. */
const retireHosts = onHosts(async (context, host) => {
  context.note(`stop the agent of ${host.name} for a long time`);
  await host.stopAgent('release');
  await context.wait([100_000, 150_000]);
});

export const FLEET_FAULTS = {
  scaleUp: (context) => scaleUp(context),

  /** Readers first see some instances after a rebuild, and those instances expire soon afterward. */
  scaleUpInRebuild: (context) =>
    context.runIfUnlocked(RESTORE_LOCK, async () => {
      const { hosts, spareHost } = context.fleet;
      const rebuild = STORE_FAULTS.rebuildStore(context);
      const additions = [scaleUp(context, LONG_DURATION_MS), scaleUp(context, LONG_DURATION_MS)];
      await rebuild;
      await context.wait(AFTER_EXPIRY_MS);
      await Promise.all([...additions, cutOff(context, [...hosts, spareHost], 'the store')]);
    }),

  /** An autoscaler replaces the instances on hosts that are partitioned from the store. */
  replaceHosts: (context) =>
    cutOff(context, context.pickSome(context.fleet.hosts), 'the store', async () => {
      await context.wait(AFTER_EXPIRY_MS);
      await Promise.all([scaleUp(context), scaleUp(context)]);
      await context.wait();
    }),

  /** A scale-down in which deregistration closely follows the drain. */
  retireInstances: onInstances(async (context, instance) => {
    await setDrained(context, [instance], true);
    await context.wait([1, 300]);
    setRegistered(context, instance, false);
    await context.wait();
    await setDrained(context, [instance], false);
    setRegistered(context, instance, true);
  }),

  /** A host dies, and a new host reuses its IP address and ports for a different service. */
  reuseAddresses: onHosts(async (context, host) => {
    const heal = partition((ip) => ip === host.ip);
    host.killAgent();
    for (const instance of host.instances) instance.kill();
    context.note(`power off ${host.name}`);
    await context.wait([500, 40_000]);
    heal();
    for (const instance of host.instances) instance.kill();
    await runTenantAtAddress(context, host);
    for (const instance of host.instances) instance.start();
    context.note(`power on ${host.name}`);
  }),

  /**
   * A second agent registers the same addresses under a different hostname, and the first agent dies immediately or
   * later.
   */
  async renameHosts(context) {
    const renames = context.pickSome(context.fleet.hosts).map((host) =>
      context.runIfUnlocked(host, async () => {
        if (host.name !== host.user) return;
        const killPrevious = host.rename(`${host.name}b`);
        const onKilled = host.instances.map((instance) => context.checker.findTruth(instance).noteRename());
        await host.startAgent();
        context.note(`start a second agent as ${host.name}`);
        await context.wait(context.pick([[1, 2] as const, LONG_DURATION_MS]));
        killPrevious();
        for (const note of onKilled) note();
        context.note(`kill the agent of ${host.user}`);
      }),
    );
    await Promise.all(renames);
  },

  /** Restores a backup taken just before or during a removal, possibly while agents are unable to correct it. */
  restoreRemoval: (context) =>
    context.runIfUnlocked(RESTORE_LOCK, async () => {
      const { stopAgents, failChecks, deregisterInstances } = PROCESS_FAULTS;
      const backupBefore = context.backups.at(-1);
      const faults = [
        stopAgents,
        retireHosts,
        failChecks,
        failChecks,
        deregisterInstances,
        OPERATOR_FAULTS.drainInstances,
      ];
      const fault = context.pick(faults);
      const removal = fault(context);
      await context.wait([4_000, 8_000]);
      await backUp(context);
      const backupDuring = context.backups.at(-1);
      const waitsForRemoval = fault !== retireHosts && context.prng.int(3) > 0;
      if (waitsForRemoval) await removal.then(() => context.wait(AFTER_EXPIRY_MS));
      const isolation =
        context.prng.int(2) === 0 ? cutOff(context, context.pickSome(context.fleet.hosts), 'the store') : undefined;
      await Promise.all([removal, isolation, restore(context, waitsForRemoval ? backupDuring : backupBefore)]);
      await context.wait(AFTER_EXPIRY_MS);
    }),
} satisfies Record<string, Fault>;
