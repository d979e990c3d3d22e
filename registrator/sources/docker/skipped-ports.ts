/**
 * Logs why container and Swarm service ports were skipped, whether due to a configuration error or to address rules.
 * Logs again only when the reasons change.
 */

import type { ContainerInspect } from '../../../lib/docker/engine.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { getContainerName, type PortReport } from './services.ts';

/**
 * Logged for a port with no matching address. This can be intentional, because the rules may target other containers.
 */
export const NO_ADDRESS_MESSAGE = 'port not registered because no address rule applies';

export class SkippedPortLogger {
  readonly #log: Logger;
  /** The last logged reasons, keyed by container ID. */
  readonly #lastLogged = new Map<string, string>();

  constructor(log: Logger) {
    this.#log = log;
  }

  report(container: Pick<ContainerInspect, 'Id' | 'Name'>, ports: readonly PortReport[]): void {
    const skipped = ports.filter(({ mistake, unplaced }) => mistake || unplaced);
    const text = JSON.stringify(skipped.map(({ port, reason }) => [port, reason]));
    if (text === (this.#lastLogged.get(container.Id) ?? '[]')) return;
    this.#lastLogged.set(container.Id, text);
    for (const { port, reason, mistake } of skipped) {
      const fields = { container: getContainerName(container), port, reason };
      if (mistake) this.#log.error(fields, 'port not registered');
      else this.#log.info(fields, NO_ADDRESS_MESSAGE);
    }
  }

  forget(id: string): void {
    this.#lastLogged.delete(id);
  }
}
