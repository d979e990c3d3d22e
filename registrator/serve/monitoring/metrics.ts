/** The agent's Prometheus metrics. Values are read at scrape time. */
import { Counter, Gauge, Registry } from 'prom-client';
import type { RunningAgent } from '../../agent/agent.ts';
import type { KubernetesStatus } from '../../replication/status.ts';
import type { QueryCounts } from '../dns/query-counts.ts';
import type { XdsUsage } from '../xds/usage.ts';

/** Counters from whichever optional components are enabled. */
export interface ComponentCounters {
  /** DNS server counters. */
  readonly queries?: QueryCounts | undefined;
  /** xDS server counters. */
  readonly xds?: XdsUsage | undefined;
  readonly kubernetes?: KubernetesStatus | undefined;
}

export function createAgentMetrics(
  agent: RunningAgent,
  { queries, xds, kubernetes }: ComponentCounters = {},
): Registry {
  const registry = new Registry();
  const registers = [registry];
  const gauge = (name: string, help: string, read: () => number): void => {
    new Gauge({
      name: `roster_registrator_${name}`,
      help,
      registers,
      collect() {
        this.set(read());
      },
    });
  };
  const counter = (name: string, help: string, read: () => number): void => {
    new Counter({
      name: `roster_registrator_${name}`,
      help,
      registers,
      collect() {
        this.reset();
        this.inc(read());
      },
    });
  };
  new Gauge({
    name: 'roster_registrator_services',
    help: 'Number of instances managed by this agent, by state.',
    labelNames: ['state'],
    registers,
    collect() {
      this.reset();
      for (const { state } of agent.services().values()) this.inc({ state });
    },
  });
  gauge('services_held', 'Number of unhealthy instances kept registered because too many are failing at once.', () => {
    return [...agent.services().values()].filter(({ held }) => held).length;
  });
  gauge('keys', 'Number of keys that this agent maintains in the store.', () => agent.writes.keys);
  gauge('leases', "Number of leases that this agent's keys are attached to.", () => agent.writes.leases);
  gauge('store_up', 'Whether writes to the store are succeeding (1) or failing (0).', () =>
    Number(agent.writes.trouble === ''),
  );
  gauge(
    'transactions_sent',
    'Number of transactions sent to the cluster since the agent started.',
    () => agent.writes.transactions,
  );
  if (queries !== undefined) {
    new Counter({
      name: 'roster_registrator_dns_queries_total',
      help: 'Total number of DNS queries, by transport, type and outcome.',
      labelNames: ['transport', 'type', 'outcome'],
      registers,
      collect() {
        this.reset();
        for (const { count, ...labels } of queries.all()) this.inc({ ...labels }, count);
      },
    });
  }
  if (xds !== undefined) {
    gauge('xds_clients', 'Number of open xDS streams from gRPC clients.', () => xds.clients);
    counter('xds_answers_total', 'Total number of xDS responses sent to clients.', () => xds.responses);
    counter('xds_refusals_total', 'Total number of xDS responses rejected by clients.', () => xds.rejections);
  }
  if (kubernetes !== undefined) {
    gauge('kubernetes_leader', 'Whether this replica is the leader (1) or a standby (0).', () =>
      Number(kubernetes.isLeader),
    );
  }
  return registry;
}
