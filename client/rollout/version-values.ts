/** Loads the stored values that a version points to, from the history or from a release. */
import { type ByteString, toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { formatReleaseKey } from '../../model/releases/key-layout.ts';
import { parseRelease } from '../../model/releases/release.ts';
import { decodeValues } from '../../model/releases/values.ts';
import { matchesStamps, type RolloutChange } from '../../model/rollouts/change.ts';
import { readIfPermitted } from '../../model/store.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { ClientStore } from '../kv/model-store.ts';
import { readAll } from '../kv/pages.ts';
import { isHistoryLost, readStamps, toKeyRange } from './stamps.ts';

export interface VersionValues {
  readonly change: RolloutChange;
  /** Indexed by full key. */
  readonly values: ReadonlyMap<ByteString, ByteString>;
}

type Pairs = (readonly [ByteString, ByteString])[];

/**
 * Loads only the ranges that `own` has too, because the version may come from an instance with wider permissions.
 * Resolves with undefined if neither the history nor a release has the values.
 */
export async function loadVersion(
  client: EtcdClient,
  change: RolloutChange,
  own: RolloutChange,
  options: CallOptions,
): Promise<VersionValues | undefined> {
  const values = new Map<ByteString, ByteString>();
  for (const range of Object.keys(change.stamps).filter((each) => Object.hasOwn(own.stamps, each))) {
    const exact =
      (await readValuesFromHistory(client, range, change, 0, options)) ??
      (await readValuesFromHistory(client, range, change, change.revision, options)) ??
      // A version often predates the retained history, but the change that replaced it is recent.
      (await readValuesFromHistory(client, range, change, await findOldestRevision(client, range, options), options));
    const pairs = exact ?? (await readValuesFromRelease(client, range, change, options));
    if (pairs === undefined) return undefined;
    for (const [key, value] of pairs) values.set(key, value);
  }
  return { change, values };
}

/** Only a watch reports the compaction revision. Resolves with 0 if nothing has been compacted. */
async function findOldestRevision(client: EtcdClient, range: string, options: CallOptions): Promise<number> {
  const probe = await client
    .range({ key: toKeyRange(range).key, revision: 1, count_only: true }, options)
    .catch((error: unknown) => {
      if (!isHistoryLost(error)) throw error;
    });
  if (probe !== undefined) return 0;
  for await (const item of client.watch(range, {
    start_revision: 1,
    ...(options.signal && { signal: options.signal }),
  })) {
    if (item.kind === 'compacted') return item.compactRevision;
  }
  return 0;
}

async function readValuesFromHistory(
  client: EtcdClient,
  range: string,
  change: RolloutChange,
  atRevision: number,
  options: CallOptions,
): Promise<Pairs | undefined> {
  try {
    const { kvs, revision } = await readAll(client, toKeyRange(range), { ...options, revision: atRevision });
    // After a restore, a revision can belong to another history.
    if (!matchesStamps(await readStamps(client, [range], revision, options), change.stamps)) return undefined;
    return kvs.map(({ key, value }) => [key, toByteString(value)]);
  } catch (error) {
    if (isHistoryLost(error)) return undefined;
    throw error;
  }
}

async function readValuesFromRelease(
  client: EtcdClient,
  range: string,
  change: RolloutChange,
  options: CallOptions,
): Promise<Pairs | undefined> {
  const [prefix, number] = Object.entries(change.releases).find(([candidate]) => range.startsWith(candidate)) ?? [];
  if (prefix === undefined || !number) return undefined;
  const [bytes, start] = [utf8ToByteString(prefix), utf8ToByteString(range)];
  const store = new ClientStore(client, options);
  const [entry] = (await readIfPermitted(store, store.get([formatReleaseKey(bytes, number)])))?.entries ?? [];
  const pairs = [...decodeValues(entry && parseRelease(entry.value), bytes)].filter(([key]) =>
    range.endsWith('/') ? key.startsWith(start) : key === start,
  );
  // Ignore a release that has drifted, because the drift may have fixed a bad release.
  const [modRevision, count] = change.stamps[range]!;
  return entry !== undefined && modRevision <= entry.modRevision && count === pairs.length ? pairs : undefined;
}
