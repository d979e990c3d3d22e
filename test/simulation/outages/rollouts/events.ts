/** Events applied to a group during a run: operator changes and faults. */
import { rpcs } from '../../../../core/rpc/table.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { AlarmAction, AlarmType } from '../../../../core/wire/messages.ts';
import { sleep } from '../../../../lib/host/wait.ts';
import type { Journal } from '../journal.ts';
import { partition } from '../platform/network.ts';
import { nowMs } from '../platform/scheduler.ts';
import { type Backup, STORE_HOST, type Store } from '../system/store.ts';
import type { Checker } from './checker.ts';
import { BEHAVIORS, type Instance, PREFIX } from './instance.ts';
import { KEY, type Operator } from './operator.ts';

/** Shorter than a lease TTL, about one TTL, and longer than a TTL. */
const DURATIONS_MS = [5_000, 20_000, 60_000];
const WAIT_MS = 120_000;

export interface WorldParts {
  readonly store: Store;
  readonly operator: Operator;
  readonly checker: Checker;
  readonly instances: readonly Instance[];
  readonly prng: Prng;
  readonly journal: Journal;
  /** Aborting this signal ends all faults early. */
  readonly ending: AbortSignal;
}

export class World {
  readonly parts: WorldParts;
  readonly backups: Backup[] = [];
  readonly #busy = new Set<object>();
  #values = 0;

  constructor(parts: WorldParts) {
    this.parts = parts;
  }

  /** Returns undefined for an empty list. */
  pick<T>(items: readonly T[]): T {
    return items[this.parts.prng.int(items.length || 1)]!;
  }

  newValue(behavior = this.pick(['good', 'good', ...BEHAVIORS])): string {
    return `${behavior}-${++this.#values}`;
  }

  note(text: string): void {
    this.parts.journal.note('EVENT', text);
    this.parts.checker.observe();
  }

  pause(): Promise<void> {
    return sleep(1 + this.parts.prng.int(this.pick(DURATIONS_MS)), this.parts.ending);
  }

  /** Runs `work` unless another event is using `target`. */
  async use(target: object | undefined, work: () => Promise<void>): Promise<void> {
    if (target === undefined || this.#busy.has(target)) return;
    this.#busy.add(target);
    await work();
    this.#busy.delete(target);
  }

  /** Prefers a restarting instance, because most rules concern restarts. */
  withInstance(work: (instance: Instance) => Promise<void>): Promise<void> {
    const running = this.parts.instances.filter(({ isEnabled }) => isEnabled);
    const down = running.filter(({ servingSinceMs }) => servingSinceMs === undefined);
    const instance = this.pick(down.length > 0 && this.parts.prng.int(2) === 0 ? down : running);
    return this.use(instance, () => work(instance));
  }

  /** `write` resolves to false if it changed nothing. */
  async change(text: string, write: () => Promise<boolean>, isCanary = false): Promise<void> {
    const { store, operator, checker } = this.parts;
    let isChanged = false;
    await this.use(store, async () => {
      isChanged = await write();
      if (!isChanged) return;
      checker.noteChange();
      this.note(text);
    });
    await this.use(isChanged ? operator : undefined, async () => {
      const startMs = nowMs();
      if ((await operator.wait(WAIT_MS, isCanary)) === undefined) checker.checkWait(startMs, isCanary);
    });
  }
}

export type WorldEvent = (world: World) => Promise<void>;

function withValue(
  name: string,
  write: (operator: Operator, value: string) => Promise<boolean>,
  isCanary = false,
): WorldEvent {
  return (world) => {
    const value = world.newValue();
    return world.change(`${name} ${value}`, () => write(world.parts.operator, value), isCanary);
  };
}

export const CHANGES = {
  put: withValue('put', ({ client }, value) => client.put(KEY, value).then(() => true)),
  publish: withValue('publish', (operator, value) => operator.publish(value)),
  canary: withValue('start a canary with', (operator, value) => operator.publish(value, '7fffffff'), true),
  promote: (world) => world.change('promote', () => world.parts.operator.endCanary(true)),
  abort: (world) => world.change('abort', () => world.parts.operator.endCanary(false)),
  rollback: (world) => world.change('roll back', () => world.parts.operator.rollBack()),
  resume: (world) =>
    world.change('resume', async () => {
      const { operator } = world.parts;
      const isHalted = (await operator.readHalts()).length > 0;
      if (isHalted) await operator.resume();
      return isHalted;
    }),
  rewrite: (world) =>
    world.use(world.parts.store, async () => {
      const { operator, checker, store } = world.parts;
      checker.noteRewrite();
      await operator.client.put(KEY, store.get(KEY)!);
      world.note('write the same value again');
    }),
} satisfies Record<string, WorldEvent>;

function withStoreDown(world: World, replaceData: () => void): Promise<void> {
  const { store } = world.parts;
  return world.use(store, async () => {
    store.kill();
    world.note('kill the store');
    await world.pause();
    replaceData();
    world.parts.checker.observe();
    await store.start();
    world.note('start the store');
  });
}

async function cutOff(world: World, instances: readonly Instance[]): Promise<void> {
  const ips = new Set(instances.map(({ ip }) => ip));
  const names = instances.map(({ name }) => name).join(', ');
  const heal = partition((a, b) => ips.has(a) && b === STORE_HOST);
  world.note(`partition ${names}`);
  await world.pause();
  world.note(`heal the partition of ${names}`);
  heal();
}

export const FAULTS = {
  kill: (world) =>
    world.withInstance(async (instance) => {
      instance.kill();
      world.note(`kill ${instance.name}`);
      await world.pause();
      instance.boot();
    }),

  freeze: (world) =>
    world.withInstance(async (instance) => {
      instance.setFrozen(true);
      world.note(`freeze ${instance.name}`);
      await world.pause();
      world.note(`resume ${instance.name}`);
      instance.setFrozen(false);
    }),

  breakHost: (world) =>
    world.withInstance(async (instance) => {
      instance.setBroken(true);
      world.note(`break ${instance.name}`);
      await sleep(world.pick([10_000, 240_000]), world.parts.ending);
      world.note(`repair ${instance.name}`);
      instance.setBroken(false);
    }),

  partitionOne: (world) => world.withInstance((instance) => cutOff(world, [instance])),
  partitionMany: (world) =>
    cutOff(
      world,
      world.parts.instances.filter(() => world.parts.prng.int(4) > 0),
    ),

  scaleUp: async (world) => {
    const instance = world.parts.instances.find(({ isEnabled }) => !isEnabled);
    await world.use(instance, async () => {
      instance!.boot();
      world.note(`add ${instance!.name}`);
    });
  },

  scaleDown: (world) =>
    world.withInstance(async (instance) => {
      if (world.parts.instances.filter(({ isEnabled }) => isEnabled).length < 2) return;
      world.note(`remove ${instance.name}`);
      world.parts.checker.noteStop(instance);
      instance.stop();
      await sleep(10_000);
    }),

  restartStore: (world) => withStoreDown(world, () => {}),

  freezeStore: (world) =>
    world.use(world.parts.store, async () => {
      world.parts.store.freeze();
      world.note('freeze the store');
      await world.pause();
      world.note('resume the store');
      world.parts.store.resume();
    }),

  restoreStore: async (world) => {
    const { store, checker } = world.parts;
    await world.use(store, async () => void world.backups.push(await store.backUp()));
    await world.pause();
    await withStoreDown(world, () => {
      const backup = world.pick(world.backups);
      if (backup === undefined) return;
      // Later backups belong to the abandoned history.
      world.backups.length = world.backups.indexOf(backup) + 1;
      const bump = world.pick([0, 1_000]);
      store.restore(backup, bump);
      checker.noteRestore(bump > 0);
      world.note(`restore revision ${backup.revision}, and bump it by ${bump}`);
    });
  },

  compact: (world) =>
    world.use(world.parts.store, async () => {
      const { store, operator, checker } = world.parts;
      checker.noteCompaction();
      await operator.client.compact(store.revision).catch(() => {});
      world.note('compact');
    }),

  /** A full store still accepts a deletion, which changes the environment. */
  fillStore: (world) =>
    world.use(world.parts.store, async () => {
      const { operator, checker } = world.parts;
      const { client } = operator;
      const setAlarm = (action: number) =>
        client.call(rpcs.alarm, { action, memberID: 1n, alarm: AlarmType.values.NOSPACE });
      await client.put(`${PREFIX}extra`, world.newValue('good'));
      await setAlarm(AlarmAction.values.ACTIVATE);
      checker.noteChange();
      checker.isFull = true;
      world.note('fill the store');
      await world.pause();
      await client.delete(`${PREFIX}extra`);
      checker.noteChange();
      await world.pause();
      world.note('free space in the store');
      await setAlarm(AlarmAction.values.DEACTIVATE);
      checker.isFull = false;
    }),
} satisfies Record<string, WorldEvent>;
