/** Warns of names that stop a proxy's configuration from loading, wherever a template puts them. */
import { invisibleCharacters } from '../../lib/formats/invisible.ts';
import type { Logger } from '../../lib/host/log.ts';
import type { Service } from '../service/service.ts';

/** What HAProxy accepts as the name of a server, and `@` and brackets, which the agent puts between an id and an address. */
const PLAIN = /^[\w.:@[\]-]+$/;
/** Limit on the remembered services. */
const WARNED_MAX = 10_000;

/** Logs once for each service whose name or id is no plain word. The service is registered all the same. */
export class NameWarnings {
  readonly #log: Logger;
  readonly #warned = new Set<string>();

  constructor(log: Logger) {
    this.#log = log;
  }

  check(services: readonly Service[]): void {
    for (const { name, id, origin } of services) {
      if (PLAIN.test(name) && PLAIN.test(id)) continue;
      const service = `${name}/${id}`;
      if (this.#warned.has(service)) continue;
      if (this.#warned.size >= WARNED_MAX) this.#warned.clear();
      this.#warned.add(service);
      const [field, text] = PLAIN.test(name) ? ['id', id] : ['name', name];
      const [hidden] = invisibleCharacters(text);
      const reason = `the ${field} ${JSON.stringify(text)} ${hidden === undefined ? 'contains special characters' : `contains a ${hidden.name}`}`;
      this.#log.warn(
        { service, origin, reason },
        'service registered with a name or ID that HAProxy and other proxies reject in their configuration; use ' +
          'only letters, digits, ".", "_", ":" and "-"',
      );
    }
  }
}
