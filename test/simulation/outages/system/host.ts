/** A simulated host that runs instances and the real agent. */
import { NodeReporter } from '../../../../client/presence/node-reporter.ts';
import { buildCheck } from '../../../../health-checks/definition.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import { type StopPolicy, startAgent } from '../../../../registrator/agent/agent.ts';
import { OverrideWatch } from '../../../../registrator/agent/overrides.ts';
import { createDefaultLayouts } from '../../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import type { Sink } from '../../../../registrator/service/sink.ts';
import type { Source } from '../../../../registrator/sources/source.ts';
import { EtcdRegistry } from '../../../../registrator/write/registries/etcd-registry.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { nowMs, Process } from '../platform/scheduler.ts';
import { Instance, type Traits } from './instance.ts';
import type { LinkState, Registrar } from './registrar.ts';
import type { Store } from './store.ts';
import { connect } from './users.ts';

export const TTL_MS = 15_000;
export const CHECK_INTERVAL_MS = 1_000;

export class Host implements Registrar {
  name: string;
  readonly user: string;
  readonly ip: string;
  readonly instances: Instance[] = [];
  agent: Registrar['agent'] = 'killed';
  startedMs = 0;
  /** Whether the agent's permissions are revoked, or it may not yet have noticed that they were restored. */
  isDenied = false;
  /** False for an agent version that predates holds. */
  writesMarkers = true;
  readonly #log: Logger;
  #process: Process | undefined;
  #sink: Sink | undefined;
  #close: (policy: StopPolicy) => Promise<void> = async () => {};

  constructor(name: string, ip: string, log: Logger, user = name) {
    this.name = name;
    this.user = user;
    this.ip = ip;
    this.#log = log;
  }

  add(service: string, port: number, traits?: Traits): Instance {
    const instance = new Instance(service, this.name, this.ip, port, traits);
    this.instances.push(instance);
    return instance;
  }

  readLinkState(store: Store): LinkState {
    if (!store.isReachableFrom(this.ip)) return 'down';
    return this.isDenied ? 'uncertain' : 'up';
  }

  async startAgent(): Promise<void> {
    this.startedMs = nowMs();
    this.#process = new Process(this.ip);
    await this.#process.call(() => this.#run());
    this.agent = 'running';
  }

  async stopAgent(kind: 'release' | 'restart'): Promise<void> {
    this.agent = kind === 'restart' ? 'restarting' : 'stopping';
    await this.#process?.call(() => this.#close({ kind }));
    this.#process?.kill();
    if (kind === 'release') this.agent = 'stopped';
  }

  killAgent(): void {
    this.#process?.kill();
    this.agent = 'killed';
  }

  /**
   * Renames the host so that the next agent registers the same addresses under new IDs. Returns a function that kills
   * the current agent.
   */
  rename(name: string): () => void {
    const previous = this.#process;
    this.name = name;
    for (const instance of this.instances) Object.assign(instance, { node: name, isDrained: false });
    this.#process = undefined;
    this.agent = 'killed';
    return () => previous?.kill();
  }

  reportInstances(): void {
    this.#process?.schedule(0, () => this.#report());
  }

  #report(): void {
    for (const instance of this.instances) {
      this.#sink?.set(instance.id, instance.isDeregistered ? [] : [toCheckedService(instance)]);
    }
  }

  async #run(): Promise<void> {
    const log = this.#log;
    const client = connect(this.user);
    const source: Source = {
      name: 'simulated',
      start: (sink) => {
        this.#sink = sink;
        this.#report();
        sink.ready();
      },
      async close() {},
    };
    const [hostname, ttlSeconds] = [this.name, TTL_MS / 1_000];
    const stateDir = `${SIMULATED_DIRECTORY}/${hostname}`;
    const reporter = new NodeReporter(client, { node: hostname, role: 'agent', identity: stateDir, ttlSeconds, log });
    const agent = await startAgent(
      { hostname, layouts: createDefaultLayouts(), stateDir, ttlSeconds, sources: [source] },
      {
        registry: new EtcdRegistry(client),
        records: true,
        markers: this.writesMarkers ? client : undefined,
        reporter,
        log,
      },
    );
    agent.node.reportTo(reporter);
    const overrides = new OverrideWatch(client, agent, log);
    this.#close = async (policy) => {
      await overrides.close();
      await agent.close(policy);
      client.close();
    };
  }
}

function toCheckedService(instance: Instance): AgentService {
  const probe = {
    text: 'simulated',
    async run() {
      if (!instance.isRunning) throw new Error('connection refused');
      if (!instance.isHealthy) throw new Error('HTTP 503');
    },
  };
  return { ...instance.toService(), checks: [buildCheck(probe, { interval: CHECK_INTERVAL_MS })] };
}
