/** Learns which users have registered the instances that share an address. Only the store's record of it is unforgeable. */
import { readAuthStatus } from '../../client/etcd/auth-status.ts';
import type { Client } from '../../client/etcd/client.ts';
import { fetchAuthors } from '../../client/history/authors.ts';
import { RosterError } from '../../core/errors.ts';
import { utf8ToByteString } from '../../core/util/bytes.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { DEFAULT_PREFIXES, formatInstanceKey } from '../../model/services/layout.ts';

/** A render waits for the lookup, and must go ahead during an outage. */
const LOOKUP_TIMEOUT_MS = 2_000;
/** Covers a failed lookup, and authentication being enabled or disabled. */
const REFRESH_MS = 10_000;

/** Returns the last writer of each instance, if it is known. Rejects with a RosterError. */
export type UserLookup = (instances: readonly CatalogInstance[]) => Promise<(string | undefined)[]>;

export function createUserLookup(client: Client): UserLookup {
  const options = { timeoutMs: LOOKUP_TIMEOUT_MS };
  const lookUp = (prefix: string, instances: readonly CatalogInstance[]) => {
    const toKey = (instance: CatalogInstance) => utf8ToByteString(formatInstanceKey(prefix, instance));
    return fetchAuthors(
      client,
      instances.map((each) => ({ key: toKey(each), mod_revision: each.modified })),
      options,
    );
  };
  return async (instances) => {
    const [{ enabled }, ...layouts] = await Promise.all([
      readAuthStatus(client, options),
      lookUp(DEFAULT_PREFIXES.json, instances),
      lookUp(DEFAULT_PREFIXES.address, instances),
    ]);
    // Without authentication, the store records the names in client certificates, but they all have the same rights.
    if (!enabled) return [];
    return instances.map((_, at) => layouts.map((authors) => authors[at]!).find(({ kind }) => kind === 'user')?.name);
  };
}

const identify = ({ name, id, created }: CatalogInstance): string => `${name}/${id}/${created}`;
const identifyWrite = (instance: CatalogInstance): string => `${identify(instance)}/${instance.modified}`;

export class InstanceUsers {
  readonly #lookUp: UserLookup;
  readonly #listInstances: () => readonly CatalogInstance[];
  readonly #refreshTask: ScheduledTask;
  #users = new Map<string, string | undefined>();
  /** The writes that no render has to wait for. */
  #attemptedWrites = new Set<string>();
  #pendingLookup: Promise<boolean> | undefined;

  /** `onChange` is called when a lookup that no render waits for has changed a user. */
  constructor(lookUp: UserLookup, listInstances: () => readonly CatalogInstance[], onChange: () => void) {
    this.#lookUp = lookUp;
    this.#listInstances = listInstances;
    const refresh = async (): Promise<void> => {
      if (await this.#refresh()) onChange();
    };
    this.#refreshTask = new ScheduledTask(refresh, { unref: true });
  }

  /** False if {@link load} has to run first. */
  get isLoaded(): boolean {
    return this.#listInstances().every((instance) => this.#attemptedWrites.has(identifyWrite(instance)));
  }

  find(instance: CatalogInstance): string | undefined {
    return this.#users.get(identify(instance));
  }

  async load(): Promise<void> {
    if (!this.isLoaded) await this.#refresh();
  }

  close(): Promise<void> {
    return this.#refreshTask.close();
  }

  /** Resolves to whether a user has changed. */
  #refresh(): Promise<boolean> {
    this.#pendingLookup ??= this.#update().finally(() => {
      this.#pendingLookup = undefined;
    });
    return this.#pendingLookup;
  }

  async #update(): Promise<boolean> {
    const asked = this.#listInstances();
    const found = await (asked.length === 0 ? [] : this.#lookUp(asked).catch(ignoreStoreError));
    // The store may have compacted the last write of a held instance.
    const users = asked.map(
      (each, at) => found?.[at] ?? (found === undefined || each.held ? this.find(each) : undefined),
    );
    const hasChanged = asked.some((each, at) => users[at] !== this.find(each));
    this.#users = new Map(asked.map((each, at) => [identify(each), users[at]]));
    // Writes that arrived during the lookup get their turn in the background, so that they cannot hold up every render.
    const askedWrites = new Set(asked.map(identifyWrite));
    this.#attemptedWrites = new Set(this.#listInstances().map(identifyWrite));
    const isBehind = [...this.#attemptedWrites].some((write) => !askedWrites.has(write));
    if (this.#attemptedWrites.size > 0) this.#refreshTask.runIn(isBehind ? 0 : REFRESH_MS);
    return hasChanged;
  }
}

function ignoreStoreError(error: unknown): undefined {
  if (error instanceof RosterError) return undefined;
  throw error;
}
