/** The failures to inject. Each scenario is identical for both systems, apart from the `Discovery` operations. */
import { rmSync } from 'node:fs';
import { sleep } from '../../lib/async/wait.ts';
import { INSTANCE_PORT } from './discovery.ts';
import type { OutageSite } from './site.ts';

/** Longer than Roster's default TTL of 15 s, so that a delayed expiry is counted. */
const PAST_TTL_MS = 20_000;
const SHORT_OBSERVATION_MS = 5_000;
const DRAIN_MS = 3_000;
/** Covers a rolling restart of three instances, as well as consul-template's splay. */
const ROLLOUT_MS = 70_000;

export interface Scenario {
  readonly title: string;
  /** Minimum time to keep sending traffic after `inject` completes. */
  readonly observeMs: number;
  /** Whether the scenario permanently removes the first instance. */
  readonly removesInstance?: boolean;
  /** Whether the scenario needs iptables. */
  readonly dropsPackets?: boolean;
  /** Whether the instances run under `roster exec` or consul-template. */
  readonly changesConfig?: boolean;
  inject(site: OutageSite, outageMs: number): Promise<unknown>;
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  partition: {
    title: 'Service hosts lose the store',
    dropsPackets: true,
    observeMs: PAST_TTL_MS,
    async inject({ hosts }, outageMs) {
      const heal = await hosts.store.partitionFrom(hosts.services);
      await sleep(outageMs);
      await heal();
    },
  },
  'store-down': {
    title: 'Store down',
    observeMs: PAST_TTL_MS,
    async inject({ discovery: { store } }, outageMs) {
      await store.stop('SIGKILL');
      await sleep(outageMs);
      store.start();
    },
  },
  'store-frozen': {
    title: 'Store frozen',
    observeMs: PAST_TTL_MS,
    async inject({ discovery: { store } }, outageMs) {
      store.signal('SIGSTOP');
      await sleep(outageMs);
      store.signal('SIGCONT');
    },
  },
  'store-rebuilt': {
    title: 'Store rebuilt empty',
    observeMs: PAST_TTL_MS,
    async inject({ discovery: { store, storeDataDirectory } }, outageMs) {
      await store.stop('SIGKILL');
      rmSync(storeDataDirectory, { recursive: true });
      await sleep(outageMs);
      store.start();
    },
  },
  'agents-restarted': {
    title: 'Agents restarted',
    observeMs: PAST_TTL_MS,
    inject: ({ discovery: { agents, restartSignal } }) =>
      Promise.all(agents.map((agent) => agent.restart(restartSignal))),
  },
  'agents-killed': {
    title: 'Agents killed and started',
    observeMs: PAST_TTL_MS,
    inject: ({ discovery: { agents } }) => Promise.all(agents.map((agent) => agent.restart('SIGKILL'))),
  },
  deletion: {
    title: 'Registrations deleted',
    observeMs: SHORT_OBSERVATION_MS,
    inject: ({ discovery }) => discovery.deleteRegistrations(),
  },
  drain: {
    title: 'Instance drained',
    observeMs: 1_000,
    removesInstance: true,
    async inject({ hosts, instances, discovery }) {
      await discovery.drain(hosts.services[0]!);
      await sleep(DRAIN_MS);
      await instances[0]!.stop('SIGTERM');
    },
  },
  'process-killed': {
    title: 'Process killed',
    observeMs: SHORT_OBSERVATION_MS,
    removesInstance: true,
    inject: ({ instances }) => instances[0]!.stop('SIGKILL'),
  },
  'host-lost': {
    title: 'Host lost',
    dropsPackets: true,
    observeMs: PAST_TTL_MS,
    removesInstance: true,
    async inject({ hosts, instances, discovery }) {
      await hosts.services[0]!.dropAllPackets();
      await Promise.all([instances[0]!.stop('SIGKILL'), discovery.agents[0]!.stop('SIGKILL')]);
    },
  },
  'valid-change': {
    title: 'Valid change',
    changesConfig: true,
    observeMs: 0,
    async inject({ hosts, discovery }) {
      await discovery.setPool('20');
      await sleep(ROLLOUT_MS);
      for (const { name, address } of hosts.services) {
        const pool = await (await fetch(`http://${address}:${INSTANCE_PORT}/health`)).text();
        if (pool !== '20') throw new Error(`${name} did not apply the change in time`);
      }
    },
  },
  'crashing-change': {
    title: 'Crashing change',
    changesConfig: true,
    observeMs: ROLLOUT_MS,
    inject: ({ discovery }) => discovery.setPool('none'),
  },
};
