/** Explains the declared routes that readers skip. */
import type { Logger } from '../../lib/log/log.ts';
import { describeInvalidRoute, parseDeclaredRoutes } from '../../model/routes/route.ts';
import { sanitizeText } from './sanitize-text.ts';
import type { AgentService } from './service.ts';

/** Maximum number of warnings tracked for deduplication. */
const WARNINGS_MAX = 10_000;
/** Leaves room for the reason in a message of limited length. */
const QUOTED_CHARS_MAX = 100;

/** Returns one line per invalid route. The lines are safe to print in a terminal. */
export function describeInvalidRoutes(routes: AgentService['routes']): string[] {
  return parseDeclaredRoutes(routes).invalid.map((invalid) => {
    const { text } = invalid;
    const excerpt = text.length > QUOTED_CHARS_MAX ? `${text.slice(0, QUOTED_CHARS_MAX)}...` : text;
    return sanitizeText(`route ${JSON.stringify(excerpt)} ${describeInvalidRoute(invalid)}`);
  });
}

/** Logs each invalid route once per service, however many instances declare it. */
export class InvalidRouteLogger {
  readonly #log: Logger;
  readonly #logged = new Set<string>();
  /** Sources report unchanged services again, and thousands of instances can share one list. */
  readonly #checkedLists = new WeakSet<readonly string[]>();

  constructor(log: Logger) {
    this.#log = log;
  }

  check(services: readonly AgentService[]): void {
    for (const { name, origin, routes } of services) {
      if (routes === undefined || this.#checkedLists.has(routes)) continue;
      this.#checkedLists.add(routes);
      for (const reason of describeInvalidRoutes(routes)) {
        const key = `${name}/${reason}`;
        if (this.#logged.has(key)) continue;
        if (this.#logged.size >= WARNINGS_MAX) this.#logged.clear();
        this.#logged.add(key);
        this.#log.warn({ service: name, origin, reason }, 'invalid route; registering the service without it');
      }
    }
  }
}
