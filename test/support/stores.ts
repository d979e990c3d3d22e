/** Adapts stores to the interface that the client test suites expect. */
import { endpointsOf, type Store } from '../conformance/client.ts';
import { slowLines } from './slow-line.ts';

/** The subset of a Roster or etcd cluster that client tests need. */
export interface Cluster {
  readonly members: readonly Pick<Store, 'endpoint' | 'kill' | 'start'>[];
  /** Kills all members and removes their data. */
  stop(): Promise<void>;
}

/** Wraps all members of a cluster as a single store. */
export function storeOf({ members, stop }: Cluster): Store {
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
export async function farAway(store: Store): Promise<Store> {
  const lines = await slowLines(endpointsOf(store));
  lines.answerDelayMs = 10;
  return {
    endpoint: lines.endpoints[0]!,
    endpoints: lines.endpoints,
    kill: () => store.kill(),
    start: () => store.start(),
    async stop() {
      await lines.close();
      await store.stop();
    },
  };
}
