/** A simulated Kubernetes cluster: pods, an API server that reports their readiness, and two real agent replicas. */
import type { Freshness } from '../../../../client/mirror/freshness.ts';
import { NodeReporter } from '../../../../client/presence/node-reporter.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import { formatKubernetesWriter } from '../../../../model/fleet/kubernetes-record.ts';
import { type AgentDeps, startAgent } from '../../../../registrator/agent/agent.ts';
import { AGENT_DEFAULTS } from '../../../../registrator/agent/agent-options.ts';
import { OverrideWatch } from '../../../../registrator/agent/overrides.ts';
import { createDefaultLayouts } from '../../../../registrator/layouts/layouts.ts';
import { Replica } from '../../../../registrator/replication/replica.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import type { Sink } from '../../../../registrator/service/sink.ts';
import { InstanceDigest } from '../../../../registrator/sources/kubernetes/digest.ts';
import { ApiFreshness } from '../../../../registrator/sources/kubernetes/freshness.ts';
import type { Source } from '../../../../registrator/sources/source.ts';
import type { Journal } from '../journal.ts';
import { canReach } from '../platform/network.ts';
import { currentProcess, nowMs, Process } from '../platform/scheduler.ts';
import { CHECK_INTERVAL_MS, TTL_MS } from './host.ts';
import { Instance } from './instance.ts';
import type { LinkState, Registrar } from './registrar.ts';
import type { Store } from './store.ts';
import { connect } from './users.ts';

export const CLUSTER = 'kube';
export const API_SERVER_HOST = '10.0.4.1';
/**
 * Time for a leader to notice that its cache is stale (10 s) and step down (7 s), or for its election key to expire.
 */
const FAILOVER_MS = 20_000;

export class Kubernetes implements Registrar {
  readonly instances = [1, 2, 3].map((number) => new Instance('pods', CLUSTER, `10.0.5.${number}`, 7000 + number));
  readonly replicas: readonly ReplicaPod[];
  /** Updated on any change in a replica's condition, since that can start a new term. */
  startedMs = 0;
  #conditions = '';

  constructor(journal: Journal) {
    this.replicas = [1, 2].map((number) => {
      const name = `replica-${number}`;
      return new ReplicaPod(name, `10.0.4.${number + 1}`, this.instances, journal.createLogger(name));
    });
  }

  get agent(): Registrar['agent'] {
    return this.replicas.some(({ isRunning }) => isRunning) ? 'running' : 'killed';
  }

  readLinkState(store: Store): LinkState {
    const renewing = this.replicas.filter(({ isRunning, ip }) => isRunning && store.isReachableFrom(ip));
    const current = renewing.filter(({ ip }) => canReach(ip, API_SERVER_HOST));
    const conditions = `${renewing.map(({ name }) => name)} ${current.map(({ name }) => name)} ${store.isFull}`;
    if (conditions !== this.#conditions) this.startedMs = nowMs();
    this.#conditions = conditions;
    if (renewing.length === 0) return 'down';
    // A full store cannot elect a leader.
    return current.length > 0 && !store.isFull && nowMs() - this.startedMs >= FAILOVER_MS ? 'up' : 'uncertain';
  }

  /** No-op, because the replicas poll the API server. */
  reportInstances(): void {}
}

export class ReplicaPod {
  readonly name: string;
  readonly ip: string;
  isRunning = false;
  readonly #pods: readonly Instance[];
  readonly #log: Logger;
  #process: Process | undefined;
  #close = async () => {};

  constructor(name: string, ip: string, pods: readonly Instance[], log: Logger) {
    this.name = name;
    this.ip = ip;
    this.#pods = pods;
    this.#log = log;
  }

  async start(): Promise<void> {
    this.#process = new Process(this.ip);
    await this.#process.call(() => this.#run());
    this.isRunning = true;
  }

  async stop(): Promise<void> {
    await this.#process?.call(() => this.#close());
    this.kill();
  }

  kill(): void {
    this.#process?.kill();
    this.isRunning = false;
  }

  async #run(): Promise<void> {
    const [log, client, ttlSeconds] = [this.#log, connect(CLUSTER), TTL_MS / 1_000];
    const source = new PodSource(this.#pods, log);
    const reporter = new NodeReporter(client, {
      node: CLUSTER,
      role: 'agent',
      identity: 'kubernetes',
      ttlSeconds,
      log,
    });
    const { callTimeoutMs } = AGENT_DEFAULTS;
    const replicate: AgentDeps['replicate'] = (createReconciler) =>
      new Replica({ client, source, createReconciler, reporter, cluster: CLUSTER, ttlSeconds, callTimeoutMs, log });
    const markerWriter = formatKubernetesWriter(CLUSTER);
    const agent = await startAgent(
      {
        hostname: CLUSTER,
        markerWriter,
        layouts: createDefaultLayouts(),
        ttlSeconds,
        coalesceMs: 0,
        sources: [source],
      },
      { client, log, reporter, replicate },
    );
    const overrides = new OverrideWatch(client, agent, log);
    this.#close = async () => {
      await overrides.close();
      await agent.close({ kind: 'keep' });
      client.close();
    };
  }
}

/**
 * A fake for the Kubernetes source and its API client. test/registrator/sources/kubernetes tests those against a real
 * API server.
 */
class PodSource implements Source {
  readonly name = 'kubernetes';
  readonly isResyncing = false;
  uid: string | undefined;
  readonly #pods: readonly Instance[];
  readonly #freshness: ApiFreshness;
  readonly #digest = new InstanceDigest();
  #reportedJson = '';
  #onListed = () => {};

  constructor(pods: readonly Instance[], log: Logger) {
    this.#pods = pods;
    this.#freshness = new ApiFreshness(log);
  }

  get digest(): string | undefined {
    return this.uid && this.#digest.value;
  }

  get freshness(): Freshness {
    if (this.uid !== undefined) return this.#freshness.read();
    return { state: 'stale', cause: 'starting', reason: 'the first lists are incomplete', confirmedAt: undefined };
  }

  start(sink: Sink): void {
    setInterval(() => this.#list(sink), CHECK_INTERVAL_MS);
  }

  resync(): Promise<void> {
    return new Promise((resolve) => {
      this.#onListed = resolve;
    });
  }

  async close(): Promise<void> {
    this.#freshness.close();
  }

  #list(sink: Sink): void {
    if (!canReach(currentProcess().host, API_SERVER_HOST)) return;
    const services = this.#pods
      .filter(({ isDeregistered }) => !isDeregistered)
      .map((pod): AgentService => ({ ...pod.toService(), state: pod.isRunning && pod.isHealthy ? 'up' : 'failing' }));
    if (JSON.stringify(services) !== this.#reportedJson) {
      this.#reportedJson = JSON.stringify(services);
      this.#digest.set('pods', services);
      sink.set('pods', services);
    }
    this.uid = 'simulated';
    this.#freshness.confirm('pods');
    sink.ready();
    this.#onListed();
  }
}
