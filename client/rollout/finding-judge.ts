/** Passes the load balancers' findings about an instance to its state machine, along with what only the store knows. */
import { utf8ToByteString } from '../../core/util/bytes.ts';
import { formatReleaseKey } from '../../model/releases/key-layout.ts';
import { parseRelease, type ReleaseRecord, wasEverStable } from '../../model/releases/release.ts';
import { isSameVersion, type RolloutChange } from '../../model/rollouts/change.ts';
import { type InstanceRolloutState, isNewBlame, type ValueSet } from '../../model/rollouts/instance.ts';
import { readIfPermitted, type Store } from '../../model/store.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { ClientStore } from '../kv/model-store.ts';
import type { CoordinatedInstance } from './coordinated-instance.ts';
import type { GroupSnapshot } from './group-reader.ts';

export class FindingJudge {
  readonly #client: EtcdClient;
  readonly #instance: CoordinatedInstance;

  constructor(client: EtcdClient, instance: CoordinatedInstance) {
    this.#client = client;
    this.#instance = instance;
  }

  /** Resolves with false if there is nothing to do. */
  async reconcile({ blame, accepted }: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const { phase, trial } = state;
    if (trial?.version === undefined || phase.kind === 'returning' || !blame || !isNewBlame(state, blame)) return false;
    const isExcused = await isTrialExcused(this.#client, state, accepted, options);
    // The finding may have been about a run that has ended meanwhile, or predate this one's health.
    if (this.#instance.getState() === state)
      this.#instance.dispatch(isExcused ? { kind: 'excused' } : { kind: 'blamed', ...blame });
    return true;
  }
}

/** Whether failing requests do not count against the last move, because it is a rollback, or an operator has accepted it. */
export async function isTrialExcused(
  client: EtcdClient,
  { trial, target }: InstanceRolloutState<ValueSet>,
  accepted: GroupSnapshot['accepted'],
  options: CallOptions,
): Promise<boolean> {
  if (trial?.version === undefined) return false;
  return (
    accepted.some((version) => isSameVersion(version, trial.version)) ||
    isRollback(new ClientStore(client, options), trial.previous?.change, target.change ?? trial.version)
  );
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
