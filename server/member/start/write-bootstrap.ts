/**
 * Writes the initial members to a new member's database. The write is durable before the log is created, so a log never
 * exists without them. Also cleans up after an interrupted first startup.
 */
import { readAppliedState } from '../../../core/apply/applied.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { Backend } from '../../../core/mvcc/backend.ts';
import { createConfState } from '../../../core/raft/conf-change.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { fromCallback } from '../../storage/disk/from-callback.ts';
import type { Bootstrap } from './bootstrap.ts';

/**
 * Removes the rows left by a first startup that was interrupted before it created the log. Call this on a database that
 * has no log, before reading it. A state with applied entries is left intact, so that recovery reports the missing log.
 */
export function clearIncompleteBootstrap(backend: Backend): void {
  if (readAppliedState(backend).index > 0) return;
  for (const bucket of ['meta', 'members', 'members_removed', 'cluster'] as const) {
    const keys: ByteString[] = [];
    backend.scan(bucket, '', undefined, (key) => {
      keys.push(key);
      return true;
    });
    for (const key of keys) backend.delete(bucket, key);
  }
}

/** Durably writes the initial `members` and `voters` to the state machine. */
export function writeBootstrap(machine: StateMachine, { members, voters }: Bootstrap): Promise<void> {
  machine.bootstrap(members, createConfState(voters));
  return fromCallback((done) => machine.commit(done));
}
