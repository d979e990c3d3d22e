/** All components that run in one simulation. */
import type { Client } from '../../../../client/etcd/client.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { type Grant, listGrants } from '../../../../model/access/presets.ts';
import { NODES_PREFIX } from '../../../../model/fleet/node-record.ts';
import type { Journal } from '../journal.ts';
import { AGENT, ON_DEMAND_AGENT } from '../outputs/agent.ts';
import { APPLICATION } from '../outputs/resolve.ts';
import { KEY_RENDERER, SERVICE_RENDERER } from '../outputs/templates.ts';
import { Host } from './host.ts';
import type { Instance, Traits } from './instance.ts';
import { CLUSTER, Kubernetes } from './kubernetes.ts';
import { startLeader } from './leader.ts';
import { Reader } from './reader.ts';
import type { Registrar } from './registrar.ts';
import { Store } from './store.ts';
import { connect, enableAuth } from './users.ts';

export const TENANT_USER = 'tenant';
export const AGENT_GRANTS = listGrants('agent');
export const READER_GRANTS: readonly Grant[] = [
  ...listGrants('application', { prefix: ['/locks/'] }),
  { prefix: NODES_PREFIX, access: 'read' },
];
const FIXED_HOLD_MS = 40_000;

export interface Features {
  readonly hasAuth: boolean;
  readonly hasKubernetes: boolean;
}

export class Fleet {
  readonly store = new Store();
  readonly hosts: readonly Host[];
  /** This host's instances stay deregistered until a scale-up. */
  readonly spareHost: Host;
  readonly kubernetes: Kubernetes | undefined;
  readonly registrars: readonly Registrar[];
  readonly instances: readonly Instance[];
  readonly readers: readonly Reader[];
  readonly #hasAuth: boolean;

  /** `web` runs on three to six hosts, `api` on two, and `cache` and `db` on one. */
  constructor(prng: Prng, journal: Journal, { hasAuth, hasKubernetes }: Features) {
    const pickWebTraits = (): Traits => ({
      tag: prng.int(3) === 0 ? 'green' : 'blue',
      zone: prng.int(2) === 0 ? 'a' : 'b',
      weight: [0, 1, 1, 1, 5, 5][prng.int(6)]!,
    });
    const addHost = (name: string, number: number) => new Host(name, `10.0.1.${number}`, journal.createLogger(name));
    this.hosts = Array.from({ length: 3 + prng.int(4) }, (_, index) => {
      const number = index + 1;
      const host = addHost(`app-${number}`, number);
      host.add('web', 8000 + number, { ...pickWebTraits(), holdMs: number === 3 && prng.int(4) === 0 ? 0 : undefined });
      if (number <= 2) host.add('api', 9000 + number);
      if (number === 2) host.add('cache', 6002, { holdMs: prng.int(3) === 0 ? FIXED_HOLD_MS : undefined });
      if (number === 3) host.add('db', 5003, { tag: 'primary' });
      return host;
    });
    this.spareHost = addHost('spare', 100);
    for (const port of [8101, 8102, 8103, 8104]) this.spareHost.add('web', port, pickWebTraits());
    for (const port of [9101, 9102]) this.spareHost.add('api', port);
    this.spareHost.add('db', 5101, { tag: 'primary' });
    for (const instance of this.spareHost.instances) instance.isDeregistered = true;
    this.kubernetes = hasKubernetes ? new Kubernetes(journal) : undefined;
    this.registrars = [...this.hosts, this.spareHost, ...(this.kubernetes ? [this.kubernetes] : [])];
    this.instances = this.registrars.flatMap(({ instances }) => instances);
    this.readers = [KEY_RENDERER, SERVICE_RENDERER, AGENT, ON_DEMAND_AGENT, APPLICATION].map(
      (program, index) => new Reader(program, `10.0.2.${index + 1}`, journal),
    );
    this.#hasAuth = hasAuth;
    for (const { id, traits } of this.instances) {
      if (Object.values(traits).some((value) => value !== undefined))
        journal.note('run', `${id} ${JSON.stringify(traits)}`);
    }
  }

  async start(): Promise<void> {
    await this.store.start();
    const hosts = [...this.hosts, this.spareHost];
    if (this.#hasAuth) {
      const agents = [...hosts.map(({ user }) => user), TENANT_USER, CLUSTER].map(
        (user) => [user, AGENT_GRANTS] as const,
      );
      const readers = this.readers.map(({ name }) => [name, READER_GRANTS] as const);
      await this.operate((client) => enableAuth(client, new Map([...agents, ...readers])));
    }
    for (const host of hosts) await host.startAgent();
    for (const replica of this.kubernetes?.replicas ?? []) await replica.start();
    for (const reader of this.readers) await reader.start();
    startLeader();
  }

  /** Runs an operator command. The operator is never partitioned from the store. */
  async operate(command: (client: Client) => Promise<unknown>): Promise<void> {
    const client = connect('root');
    await command(client);
    client.close();
  }
}
