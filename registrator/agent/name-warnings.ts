/** Warns about names that would break a proxy's configuration when a template renders them. */
import { findInvisibleCharacters } from '../../lib/formats/invisible.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { AgentService } from '../service/service.ts';

/**
 * The characters that HAProxy accepts in a server name, plus `@` and brackets, which the agent uses to append an
 * address to an ID.
 */
const SAFE_NAME = /^[\w.:@[\]-]+$/;
/** Maximum number of services tracked to deduplicate warnings. */
const WARNED_SERVICES_MAX = 10_000;

/** Logs one warning per service whose name or ID contains unsafe characters. The service is still registered. */
export class NameWarnings {
  readonly #log: Logger;
  readonly #warnedServices = new Set<string>();

  constructor(log: Logger) {
    this.#log = log;
  }

  check(services: readonly AgentService[]): void {
    for (const { name, id, origin } of services) {
      if (SAFE_NAME.test(name) && SAFE_NAME.test(id)) continue;
      const service = `${name}/${id}`;
      if (this.#warnedServices.has(service)) continue;
      if (this.#warnedServices.size >= WARNED_SERVICES_MAX) this.#warnedServices.clear();
      this.#warnedServices.add(service);
      const [field, text] = SAFE_NAME.test(name) ? ['id', id] : ['name', name];
      const [hidden] = findInvisibleCharacters(text);
      const reason = `the ${field} ${JSON.stringify(text)} ${hidden === undefined ? 'contains special characters' : `contains a ${hidden.name}`}`;
      this.#log.warn(
        { service, origin, reason },
        'service registered with a name or ID that HAProxy and other proxies reject in their configuration; use ' +
          'only letters, digits, ".", "_", ":" and "-"',
      );
    }
  }
}
