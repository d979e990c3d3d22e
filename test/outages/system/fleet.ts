/** Everything that runs in one simulation. */
import { Client } from '../../../client/client.ts';
import type { Prng } from '../../../core/util/prng.ts';
import type { Journal } from '../journal.ts';
import { canReach } from '../platform/network.ts';
import { Host } from './host.ts';
import { Instance } from './instance.ts';
import { startLeader } from './leader.ts';
import { OUTPUTS } from './outputs.ts';
import { Reader } from './reader.ts';
import { ENDPOINTS, STORE_HOST, Store } from './store.ts';

export class Fleet {
  readonly store = new Store();
  readonly hosts: readonly Host[];
  readonly instances: readonly Instance[];
  readonly readers: readonly Reader[];

  /** `web` runs on three to six hosts, `api` on two, and `cache` and `db` on one. */
  constructor(prng: Prng, journal: Journal) {
    this.hosts = Array.from({ length: 3 + prng.int(4) }, (_, index) => {
      const number = index + 1;
      const host = new Host(`app-${number}`, `10.0.1.${number}`, journal.logger(`app-${number}`));
      const add = (name: string, port: number) =>
        host.instances.push(new Instance(name, host.name, host.ip, port + number));
      add('web', 8000);
      if (number <= 2) add('api', 9000);
      if (number === 2) add('cache', 6000);
      if (number === 3) add('db', 5000);
      return host;
    });
    this.instances = this.hosts.flatMap(({ instances }) => instances);
    this.readers = Object.entries(OUTPUTS).map(
      ([name, output], index) => new Reader(name, `10.0.2.${index + 1}`, output, journal),
    );
  }

  async start(): Promise<void> {
    await this.store.start();
    for (const host of this.hosts) await host.startAgent();
    for (const reader of this.readers) await reader.start();
    startLeader();
  }

  canUseStore(ip: string): boolean {
    return this.store.isServing && canReach(ip, STORE_HOST);
  }

  /** Runs a command of an operator, who is never partitioned from the store. */
  async operate(command: (client: Client) => Promise<unknown>): Promise<void> {
    const client = new Client({ endpoints: ENDPOINTS, author: '' });
    await command(client);
    client.close();
  }
}
