/** A simulated application process, and what has been done to it. */
import { listen, listenerAt } from '../platform/network.ts';

export class Instance {
  readonly name: string;
  readonly id: string;
  readonly ip: string;
  /** Unique in a run, so it identifies the instance in every output. */
  readonly port: number;
  isHealthy = true;
  isDeregistered = false;
  isDrained = false;
  /** Until its agent reaches the store again. */
  isForgotten = false;
  #closePort = () => {};

  constructor(name: string, node: string, ip: string, port: number) {
    this.name = name;
    this.id = `${node}:${name}:${port}`;
    this.ip = ip;
    this.port = port;
    this.start();
  }

  get fullName(): string {
    return `${this.name}/${this.id}`;
  }

  get isRunning(): boolean {
    return listenerAt(this.ip, this.port) !== undefined;
  }

  start(): void {
    this.#closePort = listen(this.ip, this.port);
  }

  kill(): void {
    this.#closePort();
  }
}
