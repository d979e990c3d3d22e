/**
 * A single run: two services declare the same routes. In each round, overlapping faults must move no route. Then an operator
 * moves one, its owner abandons it, or the store is restored, and all load balancers must agree on the result.
 */
import type { Client } from '../../../../client/etcd/client.ts';
import { moveOwner } from '../../../../client/kv/route-owners.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { ABSENCE_DELAY_MS } from '../../../../model/routes/ownership.ts';
import { RETENTION_MS } from '../../../../model/routes/table.ts';
import { OWNERS_PREFIX } from '../../../../model/routes/owner-record.ts';
import { check } from '../../cluster/violation.ts';
import type { Journal } from '../journal.ts';
import { partition } from '../platform/network.ts';
import { type Backup, Store } from '../system/store.ts';
import { connect } from '../system/users.ts';
import type { Task } from '../task.ts';
import { Balancer } from './balancer.ts';
import { HOSTS, Service } from './service.ts';

const ROUNDS = 4;
const FAULTS_PER_ROUND = 5;
/** Covers a reconnection, the delay for a service that flaps, and the hold on instances that a restore has lost. */
const SETTLE_MS = 120_000;
const DURATIONS_MS_MAX = [500, 20_000, 200_000];
const LOCK_RETRY_MS = 500;

class World {
  readonly store = new Store();
  readonly services = [new Service('shop', 1), new Service('staging', 2)] as const;
  readonly balancers: readonly Balancer[];
  /** Undefined while a route is changing hands. */
  readonly owners = new Map<string, Service | undefined>(HOSTS.map((host) => [host, this.services[0]]));
  readonly backups: Backup[] = [];
  readonly prng: Prng;
  readonly #journal: Journal;
  readonly #locked = new Set<object>();

  constructor(prng: Prng, journal: Journal) {
    this.prng = prng;
    this.#journal = journal;
    const onRender = (balancer: Balancer): void => this.#checkOwnership(balancer);
    this.balancers = Array.from({ length: 1 + prng.int(3) }, (_, index) => new Balancer(index + 1, journal, onRender));
  }

  note(text: string): void {
    this.#journal.note('FAULT', text);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.prng.int(items.length)]!;
  }

  wait(): Promise<void> {
    return sleep(1 + this.prng.int(this.pick(DURATIONS_MS_MAX)));
  }

  findRival(service: Service): Service {
    return this.services.find((each) => each !== service)!;
  }

  async withLock(target: object, work: () => Promise<unknown>): Promise<void> {
    while (this.#locked.has(target)) await sleep(LOCK_RETRY_MS);
    this.#locked.add(target);
    await work();
    this.#locked.delete(target);
  }

  operate(command: (client: Client) => Promise<unknown>): Promise<void> {
    return this.withLock(this.store, async () => {
      const client = connect('root');
      await command(client);
      client.close();
    });
  }

  setState(service: Service, state: Service['state']): Promise<void> {
    return this.operate((client) => {
      this.note(`${service.name} is ${state}, on port ${service.port}`);
      service.state = state;
      return service.register(client);
    });
  }

  /** Waits, and checks that every load balancer serves every route from its owner's instance. */
  async settle(owners: ReadonlyMap<string, Service | undefined> = this.owners): Promise<void> {
    await sleep(SETTLE_MS);
    for (const [host, owner] of owners) {
      this.owners.set(host, owner);
      for (const { name, served } of this.balancers) {
        const ports = served?.get(host)?.join();
        check(
          ports === String(owner?.port),
          'convergence',
          () => `${name} sends ${host} to [${ports}], not to ${owner?.name}`,
        );
      }
    }
  }

  #checkOwnership({ name, served }: Balancer): void {
    for (const [host, owner] of this.owners) {
      const stray = served?.get(host)?.find((port) => owner?.hasPort(port) === false);
      check(
        stray === undefined,
        'ownership',
        () => `${name} sends ${host} to port ${stray}, but ${owner?.name} owns it`,
      );
    }
  }
}

type Event = (world: World) => Promise<void>;

const interrupt =
  (states: readonly Service['state'][]): Event =>
  (world) => {
    const service = world.pick(world.services);
    return world.withLock(service, async () => {
      await world.setState(service, world.pick(states));
      await world.wait();
      await world.setState(service, 'up');
    });
  };

const restart =
  (losesState: boolean): Event =>
  (world) => {
    const balancer = world.pick(world.balancers);
    return world.withLock(balancer, async () => {
      world.note(`${losesState ? 'replace' : 'restart'} ${balancer.name}`);
      balancer.kill(losesState);
      await world.wait();
      await balancer.start();
    });
  };

const withStoreDown = (world: World, work: () => unknown): Promise<void> =>
  world.withLock(world.store, async () => {
    world.note('kill the store');
    world.store.kill();
    await world.wait();
    work();
    await world.store.start();
    world.note('start the store');
  });

/** These overlap. */
const FAULTS: Record<string, Event> = {
  deploy(world) {
    const service = world.pick(world.services);
    return world.withLock(service, () => {
      service.port++;
      return world.setState(service, 'up');
    });
  },
  failInstances: interrupt(['failing', 'draining', 'maintenance']),
  removeInstances: interrupt(['gone']),
  restartBalancers: restart(false),
  replaceBalancers: restart(true),
  async partitionBalancers(world) {
    const { name, ip } = world.pick(world.balancers);
    world.note(`partition ${name}`);
    const heal = partition((host) => host === ip);
    await world.wait();
    heal();
    world.note(`reconnect ${name}`);
  },
  restartStore: (world) => withStoreDown(world, () => {}),
};

/** These run alone, so that their outcome is certain. */
const TRANSITIONS: Record<string, Event> = {
  async moveRoute(world) {
    const host = world.pick(HOSTS);
    const target = world.findRival(world.owners.get(host)!);
    world.note(`move ${host} to ${target.name}`);
    world.owners.set(host, undefined);
    await world.operate((client) => moveOwner(client, host, target.name));
    await world.settle(new Map([[host, target]]));
  },
  async abandonRoutes(world) {
    const owner = world.owners.get(world.pick(HOSTS))!;
    const hosts = HOSTS.filter((host) => world.owners.get(host) === owner);
    await world.setState(owner, 'gone');
    await sleep(RETENTION_MS / 2);
    await restart(world.prng.int(2) === 0)(world);
    await sleep(RETENTION_MS / 2 - Math.max(...DURATIONS_MS_MAX) - 1_000);
    for (const host of hosts) world.owners.set(host, undefined);
    await sleep(Math.max(...DURATIONS_MS_MAX) + ABSENCE_DELAY_MS);
    await world.settle(new Map(hosts.map((host) => [host, world.findRival(owner)])));
    await world.setState(owner, 'up');
  },
  async restoreStore(world) {
    const { store, backups } = world;
    const backup = world.pick(backups);
    backups.length = backups.indexOf(backup) + 1;
    world.note(`restore the backup of revision ${backup.revision}`);
    await withStoreDown(world, () => store.restore(backup, world.pick([0, 1_000, 1_000_000_000])));
    for (const service of world.services.toReversed()) await world.setState(service, 'up');
  },
};

export async function run(prng: Prng, { faults }: Task, journal: Journal): Promise<void> {
  const known = Object.keys({ ...FAULTS, ...TRANSITIONS });
  const names = faults ?? known.filter((name) => name === 'removeInstances' || prng.int(3) > 0);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`unknown fault ${unknown}; use ${known.join(', ')}`);
  journal.note('run', `faults: ${names.join(', ')}`);
  const world = new World(prng, journal);
  const pickEvent = (events: Record<string, Event>): Event | undefined => {
    const chosen = names.flatMap((name) => events[name] ?? []);
    return chosen.length === 0 ? undefined : world.pick(chosen);
  };
  const { store, services, balancers, backups } = world;
  await store.start();
  backups.push(await store.backUp());
  for (const service of services) await world.setState(service, 'up');
  for (const balancer of balancers) await balancer.start();
  await world.settle();

  for (let round = 0; round < ROUNDS; round++) {
    const running: unknown[] = [];
    for (let count = 0; count < FAULTS_PER_ROUND; count++) {
      running.push(pickEvent(FAULTS)?.(world));
      await sleep(1 + prng.int(30_000));
      await world.withLock(store, async () => backups.push(await store.backUp()));
    }
    await Promise.all(running);
    await world.settle();
    await pickEvent(TRANSITIONS)?.(world);
    await world.settle();
  }

  const { revision } = store;
  await sleep(5 * ABSENCE_DELAY_MS);
  check(store.revision === revision, 'idle', () => `${store.revision - revision} writes although nothing has changed`);
  const count = store.count(OWNERS_PREFIX);
  check(count === HOSTS.length, 'records', () => `${count} owner records for ${HOSTS.length} routes`);
}
