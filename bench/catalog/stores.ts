/** Keeps a catalog in Roster or in Consul. */
import { sendInBatches } from '../support/batches.ts';
import { startConsul } from '../support/consul-targets.ts';
import { startServers } from '../support/servers.ts';
import type { SyntheticInstance } from './catalog.ts';

export interface BenchmarkedStore {
  /** `host:port`. */
  readonly endpoint: string;
  readonly pid: number;
  add(instances: readonly SyntheticInstance[]): Promise<void>;
  remove(instances: readonly SyntheticInstance[]): Promise<void>;
  stop(): Promise<void>;
}

/** consul-template opens one connection per service. */
const CONSUL_CONNECTIONS_MAX = 100_000;

/** Runs the built `checkout`, or this build if it is undefined. */
export async function startRosterStore(checkout: string | undefined): Promise<BenchmarkedStore> {
  const { members, stop } = await startServers(checkout === undefined ? 'roster' : 'before', 1, { checkout });
  const { port, pid } = members[0]!;
  const endpoint = `127.0.0.1:${port}`;
  const encodeKey = ({ service, node, port }: SyntheticInstance): string =>
    btoa(`/services/${service}/${node}:${service}:${port}`);
  const write = (
    instances: readonly SyntheticInstance[],
    toOperation: (instance: SyntheticInstance) => object,
  ): Promise<void> =>
    sendInBatches('POST', `http://${endpoint}/v3/kv/txn`, instances, (batch) => ({ success: batch.map(toOperation) }));
  return {
    endpoint,
    pid,
    add: (instances) =>
      write(instances, (each) => ({
        request_put: { key: encodeKey(each), value: btoa(`${each.address}:${each.port}`) },
      })),
    remove: (instances) => write(instances, (each) => ({ request_delete_range: { key: encodeKey(each) } })),
    stop,
  };
}

export async function startConsulStore(program: string): Promise<BenchmarkedStore> {
  const { port, pids, stop } = await startConsul(program, CONSUL_CONNECTIONS_MAX);
  const endpoint = `127.0.0.1:${port}`;
  const write = (
    instances: readonly SyntheticInstance[],
    toOperations: (instance: SyntheticInstance) => object[],
  ): Promise<void> =>
    sendInBatches('PUT', `http://${endpoint}/v1/txn`, instances, (batch) => batch.flatMap(toOperations));
  return {
    endpoint,
    pid: pids.server!,
    add: (instances) =>
      write(instances, ({ service, node, address, port }) => [
        { Node: { Verb: 'set', Node: { Node: node, Address: address } } },
        { Service: { Verb: 'set', Node: node, Service: { ID: service, Service: service, Port: port } } },
      ]),
    remove: (instances) => write(instances, ({ node }) => [{ Node: { Verb: 'delete', Node: { Node: node } } }]),
    stop,
  };
}
