/** Reads the progress of a configuration's rollouts, for display to operators. */
import { utf8ToByteString } from '../../core/util/bytes.ts';
import { SUBSCRIBERS_PREFIX } from '../../model/releases/report.ts';
import type { Stamps } from '../../model/rollouts/change.ts';
import { type HaltSource, withoutEndedHalts } from '../../model/rollouts/ended-halts.ts';
import { type GroupProgress, summarizeRollouts } from '../../model/rollouts/progress.ts';
import { formatResumedHalts, formatResumeKey } from '../../model/rollouts/records.ts';
import { listEntries, readIfPermitted, type Store } from '../../model/store.ts';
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

  /** Omits obsolete halts, even if no instance is running to remove them. `prefix` is a byte string. */
  async read(prefix: string): Promise<GroupProgress[]> {
    const source: HaltSource = {
      ...createRangeSource(this.#client, this.#callOptions),
      readValue: async (key) => (await readIfPermitted(this.#store, this.#store.get([key])))?.entries[0]?.value,
    };
    const groups: GroupProgress[] = [];
    for (const group of summarizeRollouts(await listEntries(this.#store, SUBSCRIBERS_PREFIX + prefix)))
      groups.push(await withoutEndedHalts(source, group));
    return groups;
  }

  /** Reads the current stamps of every range that the members have reported. */
  readStamps(groups: readonly GroupProgress[]): Promise<Stamps> {
    const ranges = groups.flatMap(({ records }) => records.flatMap(({ stamps }) => Object.keys(stamps)));
    return readStamps(this.#client, [...new Set(ranges)], 0, this.#callOptions);
  }

  /** Lifts the halts listed in the groups' own records. */
  async resume(prefix: string): Promise<void> {
    // Previously lifted halts stay in the list for as long as their records exist.
    const groups = summarizeRollouts(await listEntries(this.#store, SUBSCRIBERS_PREFIX + prefix));
    const ids = new Map<string, string[]>();
    for (const { prefix: groupPrefix, halts } of groups) {
      for (const { record } of halts)
        if (record !== undefined) ids.set(groupPrefix, [...(ids.get(groupPrefix) ?? []), record.id]);
    }
    for (const [groupPrefix, resumed] of ids) {
      const write = {
        key: utf8ToByteString(formatResumeKey(groupPrefix)),
        value: utf8ToByteString(formatResumedHalts(resumed)),
      };
      await this.#store.commit({ conditions: [], writes: [write] });
    }
  }
}
