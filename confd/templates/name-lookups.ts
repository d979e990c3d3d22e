/**
 * DNS lookups for templates. A render cannot wait, so a new name has no result at first, and the render is repeated
 * after {@link NameCache.resolve}. A name that cannot be resolved has an empty result, as in confd.
 */
import { lookup, Resolver } from 'node:dns/promises';
import type { NameLookups, ServiceRecord } from '../../lib/go-template/function.ts';
import { withTimeout } from '../../lib/host/wait.ts';

/** Time limit for one lookup. */
export const LOOKUP_TIMEOUT_MS = 5_000;

export interface NameResolver {
  addresses(name: string): Promise<readonly string[]>;
  services(name: string): Promise<readonly ServiceRecord[]>;
}

/** Uses the resolver of the system. Service records come from the DNS servers that it is configured with. */
export function systemResolver(): NameResolver {
  // Made at the first lookup, because it reads the system's configuration, and few templates need it.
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

async function answerOf<T>(asked: Promise<readonly T[]>): Promise<readonly T[]> {
  return (await withTimeout(asked, LOOKUP_TIMEOUT_MS).catch(() => undefined)) ?? [];
}

interface Entry {
  ask(): Promise<readonly unknown[]>;
  /** undefined until the lookup has completed. */
  answer: readonly unknown[] | undefined;
  /** Whether the name was used since the last lookup of all names. */
  wanted: boolean;
}

/** The names that one target uses, with their results. */
export class NameCache implements NameLookups {
  readonly #resolver: NameResolver;
  readonly #entries = new Map<string, Entry>();

  constructor(resolver: NameResolver = systemResolver()) {
    this.#resolver = resolver;
  }

  /** Whether a name without a result was used. */
  get unresolved(): boolean {
    return [...this.#entries.values()].some((entry) => entry.answer === undefined);
  }

  addresses(name: string): readonly string[] {
    return this.#answer(`address ${name}`, () => this.#resolver.addresses(name)) as readonly string[];
  }

  services(name: string): readonly ServiceRecord[] {
    return this.#answer(`service ${name}`, () => this.#resolver.services(name)) as readonly ServiceRecord[];
  }

  /** The present results, for a render that must not cause lookups. */
  get known(): NameLookups {
    const answer = (id: string) => this.#entries.get(id)?.answer ?? [];
    return {
      addresses: (name) => answer(`address ${name}`) as readonly string[],
      services: (name) => answer(`service ${name}`) as readonly ServiceRecord[],
    };
  }

  /** Looks up the names without a result, or all names that are still used. Never rejects. */
  async resolve(which: 'all' | 'unresolved'): Promise<void> {
    const asked: Promise<void>[] = [];
    for (const [id, entry] of this.#entries) {
      if (which === 'all' && !entry.wanted) this.#entries.delete(id);
      else if (which === 'all' || entry.answer === undefined) {
        if (which === 'all') entry.wanted = false;
        asked.push(
          answerOf(entry.ask()).then((answer) => {
            entry.answer = answer;
          }),
        );
      }
    }
    await Promise.all(asked);
  }

  #answer(id: string, ask: Entry['ask']): readonly unknown[] {
    const entry = this.#entries.get(id) ?? { ask, answer: undefined, wanted: true };
    this.#entries.set(id, entry);
    entry.wanted = true;
    return entry.answer ?? [];
  }
}
