/**
 * A simulated fleet host: the components of `roster registrator --state-dir DIR --catalog on-demand`, without its
 * listeners.
 */
import { Client, type ClientOptions } from '../../client/etcd/client.ts';
import { NodeReporter } from '../../client/presence/node-reporter.ts';
import { shuffleEndpoints } from '../../client/transport/endpoint-set.ts';
import type { Logger } from '../../lib/log/log.ts';
import { startAgent } from '../../registrator/agent/agent.ts';
import { OverrideWatch } from '../../registrator/agent/overrides.ts';
import { OnDemandCatalog } from '../../registrator/catalog/on-demand.ts';
import { createDefaultLayouts } from '../../registrator/layouts/layouts.ts';
import type { Sink } from '../../registrator/service/sink.ts';
import type { Source } from '../../registrator/sources/source.ts';
import {
  buildInstances,
  type FleetPlan,
  formatHostname,
  INSTANCES_PER_SERVICE,
  POPULAR_SERVICE,
  resolveStateDir,
  TTL_SECONDS,
} from './plan.ts';

export interface FleetHost {
  readonly ready: Promise<void>;
  /** Whether the agent reports no errors and the store has confirmed the agent's entire view since `sinceMs`. */
  isSettled(sinceMs: number): boolean;
  setWeight(weight: number): void;
  /** Stops the agent as SIGUSR2 would. */
  stop(): Promise<void>;
}

export interface HostDeps {
  readonly connection: ClientOptions;
  readonly log: Logger;
  /** Called with the highest weight in the popular service whenever that service changes. */
  onWeight(weight: number): void;
}

export async function startHost(
  plan: FleetPlan,
  index: number,
  { connection, log, onWeight }: HostDeps,
): Promise<FleetHost> {
  const [hostname, layouts, ttlSeconds] = [formatHostname(index), createDefaultLayouts(), TTL_SECONDS];
  const stateDir = resolveStateDir(plan, index);
  const client = new Client({ ...connection, endpoints: shuffleEndpoints(connection.endpoints) });
  let sink: Sink;
  const setWeight = (weight: number): void => sink.set('bench', buildInstances(index, weight));
  const source: Source = {
    name: 'bench',
    start(sourceSink) {
      sink = sourceSink;
      setWeight(1);
      sink.ready();
    },
    async close() {},
  };
  const reporter = new NodeReporter(client, { node: hostname, role: 'agent', identity: stateDir, ttlSeconds, log });
  const agent = await startAgent(
    { hostname, layouts, ttlSeconds, stateDir, sources: [source] },
    { client, reporter, log },
  );
  const overrides = new OverrideWatch(client, agent, log);
  const catalog = new OnDemandCatalog(client, layouts, log);
  const readers = () => ({ overrides: overrides.freshness, services: catalog.freshness });
  reporter.addSources({ readers, holds: () => catalog.holds });
  agent.node.reportTo(reporter);
  const listPopular = () => catalog.listByName(POPULAR_SERVICE).filter(({ held }) => !held);
  catalog.subscribe(POPULAR_SERVICE, () => onWeight(Math.max(...listPopular().map(({ weight }) => weight))));
  return {
    ready: agent.ready,
    isSettled: (sinceMs) =>
      agent.writes.trouble === '' &&
      Object.values(readers()).every(
        (reader) => reader?.state === 'current' && reader.confirmedAt.getTime() >= sinceMs,
      ) &&
      listPopular().length === INSTANCES_PER_SERVICE,
    setWeight,
    async stop() {
      await overrides.close();
      await agent.close({ kind: 'restart' });
      await catalog.close();
      client.close();
    },
  };
}
