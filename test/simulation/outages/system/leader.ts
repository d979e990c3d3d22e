/**
 * An application that keeps unmarked keys on a single lease: the `db` leader key, a lock, and the entire `legacy`
 * service.
 */
import { put } from '../../../../client/kv/txn.ts';
import { RosterError } from '../../../../core/errors.ts';
import { sleep, waitForAbort } from '../../../../lib/async/wait.ts';
import { listen } from '../platform/network.ts';
import { Process } from '../platform/scheduler.ts';
import { connect } from './users.ts';

export const LEADER_HOST = '10.0.3.1';
/** Each key's value is an address, with a new port for each lease. Former leaders' ports stay open. */
export const LEASED_KEYS = {
  db: '/services/db/leader',
  lock: '/locks/migration',
  legacy: '/services/legacy/1',
} as const;
export const LEADER_PORT_MIN = 20_000;
const TTL_SECONDS = 10;
const RETRY_MS = 5_000;

export function startLeader(): void {
  new Process(LEADER_HOST).schedule(0, () => void runLeader());
}

async function runLeader(): Promise<void> {
  const client = connect('root');
  for (let port = LEADER_PORT_MIN; ; port++) {
    listen(LEADER_HOST, port);
    try {
      const lease = await client.keepLease(TTL_SECONDS);
      const value = Buffer.from(`${LEADER_HOST}:${port}`);
      const success = Object.values(LEASED_KEYS).map((key) => put(key, value, lease.id));
      await client
        .txn({ success })
        .then(() => waitForAbort(lease.lost))
        .finally(() => lease.close());
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
    }
    await sleep(RETRY_MS);
  }
}
