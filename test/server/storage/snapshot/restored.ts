/** Restores snapshots into data directories and opens them with the server's storage layer. */
import pino from 'pino';
import type { StateMachine } from '../../../../core/apply/state-machine.ts';
import { RosterError } from '../../../../core/errors.ts';
import type { KvHashResult } from '../../../../core/mvcc/kv-hash.ts';
import { openStorage } from '../../../../server/member/start/open-storage.ts';
import type { Storage } from '../../../../server/member/start/storage.ts';
import { type Restored, type RestoreOptions, restoreSnapshot } from '../../../../server/storage/snapshot/restore.ts';

const PEER_URL = 'http://127.0.0.1:2390';

/** Restores the snapshot as a new single-member cluster. */
export function restoreInto(dataDir: string, file: string, more: Partial<RestoreOptions> = {}): Promise<Restored> {
  return restoreSnapshot({
    file,
    dataDir,
    name: 'a',
    'initial-cluster': `a=${PEER_URL}`,
    'initial-cluster-token': 'again',
    'initial-advertise-peer-urls': [PEER_URL],
    skipHashCheck: false,
    bumpRevision: 0,
    ...more,
  });
}

export function openRestored(dataDir: string): Promise<Storage> {
  const never = () => {
    throw new Error('the directory says who this is');
  };
  return openStorage({
    dataDir,
    bootstrap: never,
    founders: never,
    forceNewCluster: false,
    limits: {},
    clock: { nowMs: () => 0 },
    log: pino({ level: 'silent' }),
  });
}

/** Returns the current keys and values. */
export function contentOf({ store }: StateMachine): Record<string, string> {
  const read = store.range('\0', '\0', {});
  if (typeof read === 'string') throw new Error(read);
  return Object.fromEntries(read.kvs.map(({ key, value }) => [key, Buffer.from(value).toString()]));
}

/** Computes HashKV at the current revision. */
export async function hashOf(machine: StateMachine): Promise<KvHashResult> {
  let hash: KvHashResult | RosterError | undefined;
  machine.hashKeys(0, (result) => {
    hash = result;
  });
  while (hash === undefined) {
    machine.work();
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (hash instanceof RosterError) throw hash;
  return hash;
}
