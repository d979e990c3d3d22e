/**
 * DNS lookups for templates. Renders are synchronous, so a new name has no result at first, and the render is repeated
 * after {@link NameCache.resolve}. As in confd, an unresolvable name yields an empty result.
 */
import { lookup, Resolver } from 'node:dns/promises';
import { withTimeout } from '../../lib/async/wait.ts';
import type { NameLookups, ServiceRecord } from './go/render-context.ts';

/** Timeout for a single lookup. */
export const LOOKUP_TIMEOUT_MS = 5_000;

export interface NameResolver {
  addresses(name: string): Promise<readonly string[]>;
  services(name: string): Promise<readonly ServiceRecord[]>;
}

/** Uses the system resolver. SRV records come from the system's configured DNS servers. */
export function createSystemResolver(): NameResolver {
  // Created lazily, because it reads the system configuration and few templates need it.
  let resolver: Resolver | undefined;
  const dns = () => (resolver ??= new Resolver({ timeout: LOOKUP_TIMEOUT_MS / 2, tries: 2 }));
  return {
    addresses: async (name) => [...new Set((await lookup(name, { all: true })).map(({ address }) => address))],
    services: async (name) =>
      (await dns().resolveSrv(name)).map(({ name: target, port, priority, weight }) => ({
        target: target.endsWith('.') ? target : `${target}.`,
        port,
        priority,
        weight,
      })),
  };
}

async function awaitLookup<T>(query: Promise<readonly T[]>): Promise<readonly T[]> {
  return (await withTimeout(query, LOOKUP_TIMEOUT_MS).catch(() => undefined)) ?? [];
}

interface Entry {
  ask(): Promise<readonly unknown[]>;
  /** undefined until the lookup has completed. */
  result: readonly unknown[] | undefined;
  /** Whether the name has been used since the last full refresh. */
  wanted: boolean;
}

/** The names that one target uses, with their results. */
export class NameCache implements NameLookups {
  readonly #resolver: NameResolver;
  readonly #entries = new Map<string, Entry>();

  constructor(resolver: NameResolver = createSystemResolver()) {
    this.#resolver = resolver;
  }

  /** Whether any name in use is still unresolved. */
  get unresolved(): boolean {
    return [...this.#entries.values()].some((entry) => entry.result === undefined);
  }

  addresses(name: string): readonly string[] {
    return this.#getAnswer(`address ${name}`, () => this.#resolver.addresses(name)) as readonly string[];
  }

  services(name: string): readonly ServiceRecord[] {
    return this.#getAnswer(`service ${name}`, () => this.#resolver.services(name)) as readonly ServiceRecord[];
  }

  /** The cached results, for a render that must not trigger lookups. */
  get cached(): NameLookups {
    const answer = (id: string) => this.#entries.get(id)?.result ?? [];
    return {
      addresses: (name) => answer(`address ${name}`) as readonly string[],
      services: (name) => answer(`service ${name}`) as readonly ServiceRecord[],
    };
  }

  /** Resolves either the unresolved names or all names still in use. Never rejects. */
  async resolve(which: 'all' | 'unresolved'): Promise<void> {
    const lookups: Promise<void>[] = [];
    for (const [id, entry] of this.#entries) {
      if (which === 'all' && !entry.wanted) this.#entries.delete(id);
      else if (which === 'all' || entry.result === undefined) {
        if (which === 'all') entry.wanted = false;
        lookups.push(
          awaitLookup(entry.ask()).then((answer) => {
            entry.result = answer;
          }),
        );
      }
    }
    await Promise.all(lookups);
  }

  #getAnswer(id: string, query: Entry['ask']): readonly unknown[] {
    const entry = this.#entries.get(id) ?? { ask: query, result: undefined, wanted: true };
    this.#entries.set(id, entry);
    entry.wanted = true;
    return entry.result ?? [];
  }
}
