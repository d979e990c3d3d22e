/** Records an application's crashes in the store, because its service manager may restart this process after each one. */
import { randomUUID } from 'node:crypto';
import { isSameChange } from '../../model/rollouts/change.ts';
import { STARTUP_MS } from '../../model/rollouts/policy.ts';
import { type Crash, parseCrash } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { decodeText } from '../kv/key.ts';
import { encodeRecord, type GroupKeys, toSingleKeyRange } from './group-keys.ts';

/** Limits the writes and leases of a fast crash loop. */
const REFRESH_MS = 30_000;
/** Longer than the longest restart backoff of Kubernetes and Docker. */
const RETENTION_MIN_MS = 360_000;
const RETENTION_MAX_MS = 3_600_000;

/** The record expires unless the application crashes again within about twice the time that it has run. */
export async function recordCrash(
  client: EtcdClient,
  keys: GroupKeys,
  crash: Omit<Crash, 'id' | 'isRepeat' | 'atMs'>,
  ranMs: number,
  options: CallOptions,
): Promise<void> {
  const key = keys.record('crashes', encodeURIComponent(crash.instance));
  const [stored] = (await client.range(toSingleKeyRange(key), options)).kvs;
  const last = stored && parseCrash(decodeText(stored.value));
  const [isSame, atMs] = [isSameChange(last?.change, crash.change), Date.now()];
  const isRepeat = isSame || (last?.isRepeat === true && ranMs < STARTUP_MS);
  if (isSame && last?.isRepeat && Math.abs(atMs - last.atMs) < REFRESH_MS) return;
  const ttlSeconds = Math.ceil(Math.min(RETENTION_MIN_MS + 2 * ranMs, RETENTION_MAX_MS) / 1_000);
  const lease = await client.keepLease(ttlSeconds, options);
  lease.close();
  await client.put(key, encodeRecord({ ...crash, id: randomUUID(), isRepeat, atMs }), { ...options, lease: lease.id });
}
