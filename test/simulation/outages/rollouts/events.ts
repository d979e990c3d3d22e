/** Events applied to a group during a run: operator changes and faults. */
import { ClientStore } from '../../../../client/kv/model-store.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { AlarmAction, AlarmType } from '../../../../core/wire/messages.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { restartGroups } from '../../../../model/rollouts/operations.ts';
import type { Journal } from '../journal.ts';
import { partition } from '../platform/network.ts';
import { nowMs } from '../platform/scheduler.ts';
import { type Backup, STORE_HOST, type Store } from '../system/store.ts';
import type { Checker } from './checker.ts';
import { BEHAVIORS, type Instance, PREFIX } from './instance.ts';
import { formatOverrideKey, KEY, type Operator } from './operator.ts';

/** Shorter than a lease TTL, about one TTL, and longer than a TTL. */
const DURATIONS_MS = [5_000, 20_000, 60_000];
const WAIT_TIMEOUT_MS = 120_000;

export interface RolloutDeps {
  readonly store: Store;
  readonly operator: Operator;
  readonly checker: Checker;
  readonly instances: readonly Instance[];
  readonly prng: Prng;
  readonly journal: Journal;
  /** Aborting this signal ends all faults early. */
  readonly stopSignal: AbortSignal;
}

export class RolloutContext {
  readonly deps: RolloutDeps;
  readonly backups: Backup[] = [];
  readonly #lockedTargets = new Set<object>();
  #valueCount = 0;

  constructor(deps: RolloutDeps) {
    this.deps = deps;
  }

  /** Returns undefined for an empty list. */
  pick<T>(items: readonly T[]): T {
    return items[this.deps.prng.int(items.length || 1)]!;
  }

  createValue(behavior = this.pick(['good', 'good', ...BEHAVIORS])): string {
    return `${behavior}-${++this.#valueCount}`;
  }

  note(text: string): void {
    this.deps.journal.note('EVENT', text);
    this.deps.checker.observe();
  }

  pause(): Promise<void> {
    return sleep(1 + this.deps.prng.int(this.pick(DURATIONS_MS)), this.deps.stopSignal);
  }

  waitForRepair(): Promise<void> {
    return sleep(this.pick([10_000, 240_000]), this.deps.stopSignal);
  }

  /** Runs `work` unless another event is using `target`. */
  async runIfUnlocked(target: object | undefined, work: () => Promise<void>): Promise<void> {
    if (target === undefined || this.#lockedTargets.has(target)) return;
    this.#lockedTargets.add(target);
    await work();
    this.#lockedTargets.delete(target);
  }

  /** Prefers a restarting instance, because most rules concern restarts. */
  withInstance(work: (instance: Instance) => Promise<void>): Promise<void> {
    const running = this.deps.instances.filter(({ isEnabled }) => isEnabled);
    const down = running.filter(({ servingSinceMs }) => servingSinceMs === undefined);
    const instance = this.pick(down.length > 0 && this.deps.prng.int(2) === 0 ? down : running);
    return this.runIfUnlocked(instance, () => work(instance));
  }

  /** `write` resolves to false if it changed nothing. */
  async change(text: string, write: () => Promise<boolean>, isCanary = false): Promise<void> {
    const { store, operator, checker } = this.deps;
    let isChanged = false;
    await this.runIfUnlocked(store, async () => {
      isChanged = await write();
      if (!isChanged) return;
      checker.noteChange();
      this.note(text);
    });
    await this.runIfUnlocked(isChanged ? operator : undefined, async () => {
      const startMs = nowMs();
      if ((await operator.wait(WAIT_TIMEOUT_MS, isCanary)) === undefined) checker.checkWait(startMs, isCanary);
    });
  }
}

export type RolloutEvent = (context: RolloutContext) => Promise<void>;

function withValue(
  name: string,
  write: (operator: Operator, value: string) => Promise<boolean>,
  isCanary = false,
): RolloutEvent {
  return (context) => {
    const value = context.createValue();
    return context.change(`${name} ${value}`, () => write(context.deps.operator, value), isCanary);
  };
}

export const CHANGES = {
  put: withValue('put', ({ client }, value) => client.put(KEY, value).then(() => true)),
  publish: withValue('publish', (operator, value) => operator.publish(value)),
  canary: withValue('start a canary with', (operator, value) => operator.publish(value, '7fffffff'), true),
  promote: (context) => context.change('promote', () => context.deps.operator.endCanary(true)),
  abort: (context) => context.change('abort', () => context.deps.operator.endCanary(false)),
  rollback: (context) => context.change('roll back', () => context.deps.operator.rollBack()),
  resume: (context) =>
    context.change('resume', async () => {
      const { operator } = context.deps;
      const isHalted = (await operator.readHalts()).length > 0;
      if (isHalted) await operator.resume();
      return isHalted;
    }),
  restart: (context) =>
    context.change(
      'restart',
      async () => (await restartGroups(new ClientStore(context.deps.operator.client), PREFIX)).length > 0,
    ),
  pause: (context) =>
    context.runIfUnlocked(context.deps.store, async () => {
      await context.deps.operator.pause();
      context.note('pause');
    }),
  override: (context) =>
    context.change('override --min-available', async () => {
      const { operator } = context.deps;
      const isBlocked = await operator.isBlocked();
      if (isBlocked) await operator.resume(true);
      return isBlocked;
    }),
  inspect: (context) => context.runIfUnlocked(context.deps.store, () => context.deps.checker.checkRows()),
  rewrite: (context) =>
    context.runIfUnlocked(context.deps.store, async () => {
      const { operator, checker, store } = context.deps;
      checker.noteRewrite();
      await operator.client.put(KEY, store.get(KEY)!);
      context.note('write the same value again');
    }),
} satisfies Record<string, RolloutEvent>;

function withStoreDown(context: RolloutContext, replaceData: () => (() => void) | undefined): Promise<void> {
  const { store } = context.deps;
  return context.runIfUnlocked(store, async () => {
    context.deps.checker.observe();
    store.kill();
    context.note('kill the store');
    await context.pause();
    const onStarted = replaceData();
    context.deps.checker.observe();
    await store.start();
    onStarted?.();
    context.note('start the store');
  });
}

async function cutOff(context: RolloutContext, instances: readonly Instance[]): Promise<void> {
  const ips = new Set(instances.map(({ ip }) => ip));
  const names = instances.map(({ name }) => name).join(', ');
  const heal = partition((a, b) => ips.has(a) && b === STORE_HOST);
  context.note(`partition ${names}`);
  await context.pause();
  context.note(`heal the partition of ${names}`);
  heal();
}

/** Lasting faults, with which a run can also begin. */
export const HOST_FAULTS: Record<string, RolloutEvent> = {
  breakHost: (context) =>
    context.withInstance(async (instance) => {
      instance.setBroken(true);
      context.note(`break ${instance.name}`);
      await context.waitForRepair();
      context.note(`repair ${instance.name}`);
      instance.setBroken(false);
    }),

  loseHost: (context) =>
    context.withInstance(async (instance) => {
      context.note(`lose ${instance.name}`);
      instance.kill();
      await context.waitForRepair();
      instance.boot();
    }),

  /** A shared dependency fails. */
  outage: (context) =>
    context.runIfUnlocked(HOST_FAULTS, async () => {
      for (const instance of context.deps.instances) instance.setBroken(true);
      context.note('break all instances');
      await context.waitForRepair();
      context.note('repair all instances');
      for (const instance of context.deps.instances) instance.setBroken(false);
    }),

  flap: (context) =>
    context.withInstance(async (instance) => {
      for (let round = 0; round < 12; round++) {
        instance.setBroken(round % 2 === 0);
        context.note(`${instance.name} flaps ${instance.isBroken ? 'down' : 'up'}`);
        await sleep(1 + context.deps.prng.int(20_000), context.deps.stopSignal);
      }
    }),

  /** A drain that begins or ends while the store is busy with another event is skipped. */
  drain: async (context) => {
    const { store, operator, instances } = context.deps;
    const { name } = context.pick(instances.filter(({ isEnabled }) => isEnabled)) ?? instances[0]!;
    await context.runIfUnlocked(store, async () => {
      const override = context.pick(['{"state":"draining"}', '{"state":"maintenance"}', '{"weight":0}']);
      await operator.client.put(formatOverrideKey(name), override);
      context.note(`drain ${name}`);
    });
    await context.waitForRepair();
    await context.runIfUnlocked(store, async () => {
      await operator.client.delete(formatOverrideKey(name));
      context.note(`undrain ${name}`);
    });
  },
};

export const FAULTS = {
  kill: (context) =>
    context.withInstance(async (instance) => {
      instance.kill();
      context.note(`kill ${instance.name}`);
      await context.pause();
      instance.boot();
    }),

  freeze: (context) =>
    context.withInstance(async (instance) => {
      instance.setFrozen(true);
      context.note(`freeze ${instance.name}`);
      await context.pause();
      context.note(`resume ${instance.name}`);
      instance.setFrozen(false);
    }),

  ...HOST_FAULTS,

  partitionOne: (context) => context.withInstance((instance) => cutOff(context, [instance])),
  partitionMany: (context) =>
    cutOff(
      context,
      context.deps.instances.filter(() => context.deps.prng.int(4) > 0),
    ),

  coldStart: async (context) => {
    const { instances, checker, prng } = context.deps;
    const isKill = context.pick([true, false]);
    context.note(`${isKill ? 'kill' : 'stop'} all instances`);
    const restart = async (instance: Instance): Promise<void> => {
      if (isKill) instance.kill();
      else {
        checker.noteStop(instance);
        instance.stop();
      }
      await sleep(20_000);
      if (!instance.isEnabled) instance.boot(prng.int(500));
    };
    const running = instances.filter(({ isEnabled }) => isEnabled);
    await Promise.all(running.map((instance) => context.runIfUnlocked(instance, () => restart(instance))));
  },

  scaleUp: async (context) => {
    const instance = context.deps.instances.find(({ isEnabled }) => !isEnabled);
    await context.runIfUnlocked(instance, async () => {
      instance!.boot();
      context.note(`add ${instance!.name}`);
    });
  },

  scaleDown: (context) =>
    context.withInstance(async (instance) => {
      if (context.deps.instances.filter(({ isEnabled }) => isEnabled).length < 2) return;
      context.note(`remove ${instance.name}`);
      context.deps.checker.noteStop(instance);
      instance.stop();
      await sleep(10_000);
    }),

  restartStore: (context) => withStoreDown(context, () => undefined),

  freezeStore: (context) =>
    context.runIfUnlocked(context.deps.store, async () => {
      context.deps.store.freeze();
      context.note('freeze the store');
      await context.pause();
      context.note('resume the store');
      context.deps.store.resume();
    }),

  restoreStore: async (context) => {
    const { store, checker } = context.deps;
    await context.runIfUnlocked(store, async () => void context.backups.push(await store.backUp()));
    await context.pause();
    await withStoreDown(context, () => {
      const backup = context.pick(context.backups);
      if (backup === undefined) return undefined;
      // Later backups belong to the abandoned history.
      context.backups.length = context.backups.indexOf(backup) + 1;
      const bump = context.pick([0, 1_000]);
      store.restore(backup, bump);
      context.note(`restore revision ${backup.revision}, and bump it by ${bump}`);
      return () => checker.noteRestore(backup.revision, bump > 0);
    });
  },

  compact: (context) =>
    context.runIfUnlocked(context.deps.store, async () => {
      const { store, operator, checker } = context.deps;
      checker.noteCompaction();
      await operator.client.compact(store.revision).catch(() => {});
      context.note('compact');
    }),

  /** A full store still accepts a deletion, which changes the environment. */
  fillStore: (context) =>
    context.runIfUnlocked(context.deps.store, async () => {
      const { operator, checker } = context.deps;
      const { client } = operator;
      const setAlarm = (action: number) =>
        client.call(rpcs.alarm, { action, memberID: 1n, alarm: AlarmType.values.NOSPACE });
      await client.put(`${PREFIX}extra`, context.createValue('good'));
      await setAlarm(AlarmAction.values.ACTIVATE);
      checker.noteChange();
      checker.isFull = true;
      context.note('fill the store');
      await context.pause();
      await client.delete(`${PREFIX}extra`);
      checker.noteChange();
      await context.pause();
      context.note('free space in the store');
      await setAlarm(AlarmAction.values.DEACTIVATE);
      checker.isFull = false;
    }),
} satisfies Record<string, RolloutEvent>;
