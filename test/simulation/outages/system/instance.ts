/** A simulated application process and the faults applied to it. */
import type { AgentService } from '../../../../registrator/service/service.ts';
import { listen } from '../platform/network.ts';

export interface Traits {
  readonly tag?: string;
  readonly zone?: string;
  readonly weight?: number;
  /** The `hold` attribute: a fixed hold time without probes, or 0 for `false`. */
  readonly holdMs?: number | undefined;
}

export class Instance {
  readonly name: string;
  readonly ip: string;
  /** Unique within its service, so it identifies the instance in every output. */
  readonly port: number;
  readonly traits: Traits;
  /** The host's name. It is part of the instance ID, so renaming the host changes the ID. */
  node: string;
  isRunning = false;
  isHealthy = true;
  isDeregistered = false;
  isDrained = false;
  /** Remains true until the agent reconnects to the store. */
  isForgotten = false;
  #closePort = () => {};

  constructor(name: string, node: string, ip: string, port: number, traits: Traits = {}) {
    this.name = name;
    this.node = node;
    this.ip = ip;
    this.port = port;
    this.traits = traits;
    this.start();
  }

  get id(): string {
    return `${this.node}:${this.name}:${this.port}`;
  }

  get fullName(): string {
    return `${this.name}/${this.id}`;
  }

  start(): void {
    this.#closePort = listen(this.ip, this.port);
    this.isRunning = true;
  }

  kill(): void {
    if (this.isRunning) this.#closePort();
    this.isRunning = false;
  }

  toService(): AgentService {
    const { name, id, ip, port } = this;
    const { tag, zone, weight, holdMs } = this.traits;
    const attrs = {
      ...(zone !== undefined && { zone }),
      ...(weight !== undefined && { weight: String(weight) }),
      ...(holdMs !== undefined && { hold: holdMs === 0 ? 'false' : `${holdMs / 1_000}s` }),
    };
    return { name, id, ip, port, protocol: 'tcp', state: 'up', tags: tag ? [tag] : [], attrs, origin: 'simulated' };
  }
}
