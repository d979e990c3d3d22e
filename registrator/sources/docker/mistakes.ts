/**
 * Logs why container and Swarm service ports were skipped, whether due to a configuration error or to address rules.
 * Logs again only when the reasons change.
 */

import type { ContainerInspect } from '../../../lib/host/docker/engine.ts';
import type { Logger } from '../../../lib/host/log.ts';
import { containerName, type PortAccount } from './services.ts';

/**
 * Logged for a port with no matching address. This can be intentional, because the rules may target other containers.
 */
export const UNPLACED = 'port not registered because no address rule applies';

export class Mistakes {
  readonly #log: Logger;
  /** The last logged reasons, keyed by container ID. */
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
