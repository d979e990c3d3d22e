/** Logs once, until it changes, why ports of containers and Swarm services are left out by mistake or by address rules. */

import type { ContainerInspect } from '../../../lib/host/docker/engine.ts';
import type { Logger } from '../../../lib/host/log.ts';
import { containerName, type PortAccount } from './services.ts';

/** The message for a port without an address. It can be meant so: the rules may be for other containers. */
export const UNPLACED = 'port not registered because no address rule applies';

export class Mistakes {
  readonly #log: Logger;
  /** The last logged mistakes, by id. */
  readonly #told = new Map<string, string>();

  constructor(log: Logger) {
    this.#log = log;
  }

  tell(container: Pick<ContainerInspect, 'Id' | 'Name'>, ports: readonly PortAccount[]): void {
    const wrong = ports.filter(({ mistake, unplaced }) => mistake || unplaced);
    const text = JSON.stringify(wrong.map(({ port, reason }) => [port, reason]));
    if (text === (this.#told.get(container.Id) ?? '[]')) return;
    this.#told.set(container.Id, text);
    for (const { port, reason, mistake } of wrong) {
      const fields = { container: containerName(container), port, reason };
      if (mistake) this.#log.error(fields, 'port not registered');
      else this.#log.info(fields, UNPLACED);
    }
  }

  forget(id: string): void {
    this.#told.delete(id);
  }
}
