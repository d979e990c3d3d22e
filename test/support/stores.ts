/** Adapts stores to the interface that the client test suites expect. */
import { listEndpoints, type Store } from '../conformance/client.ts';
import { startFaultProxies } from './fault-proxy.ts';

/** The subset of a Roster or etcd cluster that client tests need. */
export interface Cluster {
  readonly members: readonly Pick<Store, 'endpoint' | 'kill' | 'start'>[];
  /** Kills all members and removes their data. */
  stop(): Promise<void>;
}

/** Wraps all members of a cluster as a single store. */
export function wrapClusterAsStore({ members, stop }: Cluster): Store {
  return {
    endpoint: members[0]!.endpoint,
    endpoints: members.map(({ endpoint }) => endpoint),
    async kill() {
      await Promise.all(members.map((member) => member.kill()));
    },
    async start() {
      await Promise.all(members.map((member) => member.start()));
    },
    stop,
  };
}

/** Puts each member of the store behind a proxy that delays every response. */
export async function withLatency(store: Store): Promise<Store> {
  const proxies = await startFaultProxies(listEndpoints(store));
  proxies.answerDelayMs = 10;
  return {
    endpoint: proxies.endpoints[0]!,
    endpoints: proxies.endpoints,
    kill: () => store.kill(),
    start: () => store.start(),
    async stop() {
      await proxies.close();
      await store.stop();
    },
  };
}
