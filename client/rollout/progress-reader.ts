/** Reads the progress of a configuration's rollouts, for display to operators. */
import type { Stamps } from '../../model/rollouts/change.ts';
import { type HaltSource, readRollouts } from '../../model/rollouts/ended-halts.ts';
import type { GroupProgress } from '../../model/rollouts/progress.ts';
import { readIfPermitted, type Store } from '../../model/store.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { ClientStore } from '../kv/model-store.ts';
import { createRangeSource, readStamps } from './stamps.ts';

export class ProgressReader {
  readonly #client: EtcdClient;
  readonly #callOptions: CallOptions;
  readonly #store: Store;

  constructor(client: EtcdClient, call: CallOptions, store: Store = new ClientStore(client, call)) {
    this.#client = client;
    this.#callOptions = call;
    this.#store = store;
  }

  get haltSource(): HaltSource {
    return {
      ...createRangeSource(this.#client, this.#callOptions),
      readValue: async (key) => (await readIfPermitted(this.#store, this.#store.get([key])))?.entries[0]?.value,
    };
  }

  /** Omits obsolete halts, even if no instance is running to remove them. `prefix` is a byte string. */
  read(prefix: string): Promise<GroupProgress[]> {
    return readRollouts(this.#store, this.haltSource, prefix);
  }

  /** Reads the current stamps of every range that the members have reported. */
  readStamps(groups: readonly GroupProgress[]): Promise<Stamps> {
    const ranges = groups.flatMap(({ records }) => records.flatMap(({ stamps }) => Object.keys(stamps)));
    return readStamps(this.#client, [...new Set(ranges)], 0, this.#callOptions);
  }
}
