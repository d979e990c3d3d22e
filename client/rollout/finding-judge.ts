/** Passes the load balancers' findings about an instance to its state machine, along with what only the store knows. */
import { utf8ToByteString } from '../../core/util/bytes.ts';
import { formatReleaseKey } from '../../model/releases/key-layout.ts';
import { parseRelease, type ReleaseRecord, wasEverStable } from '../../model/releases/release.ts';
import { isSameChange, type RolloutChange } from '../../model/rollouts/change.ts';
import { isNewBlame } from '../../model/rollouts/instance.ts';
import { readIfPermitted, type Store } from '../../model/store.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { ClientStore } from '../kv/model-store.ts';
import type { CoordinatedInstance } from './coordinated-instance.ts';
import type { GroupSnapshot } from './group-reader.ts';
import type { GroupStore } from './group-store.ts';

export class FindingJudge {
  readonly #client: EtcdClient;
  readonly #store: GroupStore;
  readonly #instance: CoordinatedInstance;

  constructor(client: EtcdClient, store: GroupStore, instance: CoordinatedInstance) {
    this.#client = client;
    this.#store = store;
    this.#instance = instance;
  }

  /** Resolves with false if there is nothing to do. */
  async reconcile({ blame, halts, acceptedChanges }: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const { phase, target } = state;
    const { change } = target;
    if (change === undefined || !('toleratedRate' in phase) || phase.toleratedRate === 1) return false;
    if (phase.kind === 'restarting' && halts.some((halt) => halt.isFinding && isSameChange(halt.change, change))) {
      this.#instance.dispatch({ kind: 'recalled' });
      return true;
    }
    if (blame === undefined || !isNewBlame(state, blame)) return false;
    const isExcused =
      acceptedChanges.some((accepted) => isSameChange(accepted, change)) ||
      (await isRollback(new ClientStore(this.#client, options), phase.previous.change, change));
    const isRollingOut = !isExcused && (await this.#store.isRollingOut(change, options));
    // The finding may have been about a run that has ended meanwhile, or predate this one's health.
    if (this.#instance.getState() === state)
      this.#instance.dispatch(isExcused ? { kind: 'excused' } : { kind: 'blamed', ...blame, isRollingOut });
    return true;
  }
}

/** Whether a release that is new in `to` republishes one that was once stable. */
async function isRollback(store: Store, from: RolloutChange | undefined, to: RolloutChange): Promise<boolean> {
  for (const [prefix, number] of Object.entries(to.releases)) {
    const record = number === from?.releases[prefix] ? undefined : await readRelease(store, prefix, number);
    if (record?.again === undefined || !wasEverStable(record)) continue;
    const source = await readRelease(store, prefix, record.again);
    if (source === undefined || wasEverStable(source)) return true;
  }
  return false;
}

async function readRelease(store: Store, prefix: string, number: number): Promise<ReleaseRecord | undefined> {
  const key = formatReleaseKey(utf8ToByteString(prefix), number);
  const [entry] = (await readIfPermitted(store, store.get([key])))?.entries ?? [];
  return entry && parseRelease(entry.value);
}
