/** A host with instances and the real agent. */
import { Client } from '../../../client/client.ts';
import type { Logger } from '../../../lib/host/log.ts';
import { type StopPolicy, startAgent } from '../../../registrator/agent.ts';
import { timedCheck } from '../../../registrator/health/definition.ts';
import { OverrideWatch } from '../../../registrator/operate/overrides.ts';
import type { Service } from '../../../registrator/service.ts';
import type { Sink, Source } from '../../../registrator/source.ts';
import { defaultLayouts } from '../../../registrator/write/layouts.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { nowMs, Process } from '../platform/scheduler.ts';
import type { Instance } from './instance.ts';
import { ENDPOINTS } from './store.ts';

export const TTL_MS = 15_000;
export const CHECK_INTERVAL_MS = 1_000;

export class Host {
  readonly name: string;
  readonly ip: string;
  readonly instances: Instance[] = [];
  /** `restarting`: stopped with the policy `restart`. */
  agent: 'running' | 'killed' | 'restarting' | 'stopping' | 'stopped' = 'killed';
  startedMs = 0;
  readonly #log: Logger;
  #process: Process | undefined;
  #sink: Sink | undefined;
  #close: (policy: StopPolicy) => Promise<void> = async () => {};

  constructor(name: string, ip: string, log: Logger) {
    this.name = name;
    this.ip = ip;
    this.#log = log;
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

  /** Tells the agent that an instance was registered or deregistered. */
  reportInstances(): void {
    this.#process?.schedule(0, () => this.#report());
  }

  #report(): void {
    for (const instance of this.instances) {
      this.#sink?.set(instance.id, instance.isDeregistered ? [] : [toService(instance)]);
    }
  }

  async #run(): Promise<void> {
    const log = this.#log;
    const client = new Client({ endpoints: ENDPOINTS, author: '' });
    const source: Source = {
      name: 'simulated',
      start: (sink) => {
        this.#sink = sink;
        this.#report();
        sink.ready();
      },
      async close() {},
    };
    const options = {
      hostname: this.name,
      layouts: defaultLayouts(),
      stateDir: `${SIMULATED_DIRECTORY}/${this.name}`,
      ttlSeconds: TTL_MS / 1_000,
      sources: [source],
    };
    const agent = await startAgent(options, { client, log });
    const overrides = new OverrideWatch(client, agent, log);
    this.#close = async (policy) => {
      await overrides.close();
      await agent.close(policy);
      client.close();
    };
  }
}

function toService(instance: Instance): Service {
  const { name, id, ip, port } = instance;
  const probe = {
    text: 'simulated',
    async run() {
      if (!instance.isRunning) throw new Error('connection refused');
      if (!instance.isHealthy) throw new Error('HTTP 503');
    },
  };
  const checks = [timedCheck(probe, { interval: CHECK_INTERVAL_MS })];
  return { name, id, ip, port, protocol: 'tcp', state: 'up', tags: [], attrs: {}, origin: 'simulated', checks };
}
