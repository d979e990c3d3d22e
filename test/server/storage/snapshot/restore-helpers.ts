/** Restores snapshots into data directories and opens them with the server's storage layer. */
import pino from 'pino';
import type { StateMachine } from '../../../../core/apply/state-machine.ts';
import { RosterError } from '../../../../core/errors.ts';
import type { KvHashResult } from '../../../../core/mvcc/kv-hash.ts';
import { openStorage } from '../../../../server/member/start/open-storage.ts';
import type { Storage } from '../../../../server/member/start/storage.ts';
import {
  type RestoreOptions,
  type RestoreResult,
  restoreSnapshot,
} from '../../../../server/storage/snapshot/restore.ts';

const PEER_URL = 'http://127.0.0.1:2390';

/** Restores the snapshot as a new single-member cluster. */
export function restoreInto(
  dataDir: string,
  file: string,
  overrides: Partial<RestoreOptions> = {},
): Promise<RestoreResult> {
  return restoreSnapshot({
    file,
    dataDir,
    name: 'a',
    'initial-cluster': `a=${PEER_URL}`,
    'initial-cluster-token': 'again',
    'initial-advertise-peer-urls': [PEER_URL],
    skipHashCheck: false,
    bumpRevision: 0,
    ...overrides,
  });
}

export function openRestored(dataDir: string): Promise<Storage> {
  const failIfCalled = () => {
    throw new Error('the directory says who this is');
  };
  return openStorage({
    dataDir,
    bootstrap: failIfCalled,
    founders: failIfCalled,
    forceNewCluster: false,
    limits: {},
    clock: { nowMs: () => 0 },
    log: pino({ level: 'silent' }),
  });
}

/** Returns the current keys and values. */
export function readKeyValues({ store }: StateMachine): Record<string, string> {
  const read = store.range('\0', '\0', {});
  if (typeof read === 'string') throw new Error(read);
  return Object.fromEntries(read.kvs.map(({ key, value }) => [key, Buffer.from(value).toString()]));
}

/** Computes HashKV at the current revision. */
export async function computeKvHash(machine: StateMachine): Promise<KvHashResult> {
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
