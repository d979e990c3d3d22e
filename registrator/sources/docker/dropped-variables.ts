/** Logs the `SERVICE_*` environment variables that are not published, once per name. */
import type { Logger } from '../../../lib/log/log.ts';
import type { ContainerReport } from './services.ts';

/** Maximum number of names tracked to deduplicate warnings. */
export const LOGGED_NAMES_MAX = 10_000;

export class DroppedVariableLogger {
  readonly #log: Logger;
  readonly #loggedNames = new Set<string>();

  constructor(log: Logger) {
    this.#log = log;
  }

  report(container: string, { droppedVariables = [] }: ContainerReport): void {
    for (const variable of droppedVariables) {
      if (this.#loggedNames.has(variable)) continue;
      if (this.#loggedNames.size >= LOGGED_NAMES_MAX) this.#loggedNames.clear();
      this.#loggedNames.add(variable);
      this.#log.warn(
        { container, variable },
        'environment variable not published; to make it an attribute, name it in --publish-env or use a label',
      );
    }
  }
}
