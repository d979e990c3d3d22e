/** Writes the keys of etcd's v2 store to Roster, which has one store for both APIs. */
import { randomBytes } from 'node:crypto';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { Backend } from '../../../core/mvcc/backend.ts';
import { createTombstonePair } from '../../../core/mvcc/pairs.ts';
import { tombstoneKey } from '../../../core/mvcc/revision.ts';
import { byteStringToUtf8, bytesEqual, fromByteString } from '../../../core/util/bytes.ts';
import { isNodeKey, RESERVED_PREFIX } from '../../../core/v2/paths.ts';
import { hasDescendants, readLatestPair } from '../../../core/v2/tree.ts';
import { createDefaultMessage, encode } from '../../../core/wire/binary.ts';
import { KeyValue } from '../../../core/wire/messages.ts';
import { InternalRequest, V2Op, V2Request } from '../../../core/wire/stored.ts';
import { conversionError } from './conversion-error.ts';
import { commitOrYield, INTERNAL_REQUESTER } from './replay.ts';
import type { V2Leaf, V2Store } from './v2-store.ts';

/** Maximum number of names to list in one message. */
const LISTED_NAMES_MAX = 10;

/** The operator's consent to drop v2 data. See the `roster convert` flags. */
export interface V2DropOptions {
  readonly dropV2Auth?: boolean;
  readonly dropV2Conflicts?: boolean;
  readonly dropV2Keys?: boolean;
}

export interface AddedV2Keys {
  /** Number of files, plus directories that are empty or have a TTL. */
  readonly v2Keys: number;
  /** The paths omitted because of --drop-v2-conflicts. */
  readonly v2Missing: readonly string[];
}

/** Throws a RosterError if the v2 store has state that Roster cannot reproduce. */
export function checkV2Store(v2: V2Store, options: V2DropOptions): void {
  const users = [...v2.list('/2/users').keys()].map(byteStringToUtf8);
  const enabled = v2.list('/2').get('enabled') === 'true';
  if ((enabled || users.length > 0) && options.dropV2Auth !== true) {
    throw conversionError(
      `etcd has v2 API users (${formatNames(users)}) and v2 authentication is ${enabled ? 'enabled' : 'disabled'}. Roster uses the v3 users and roles for both APIs and cannot convert v2 users, so their keys could become accessible to everyone. Recreate the users and roles with the v3 API and enable v3 authentication, then run roster convert with --drop-v2-auth`,
    );
  }
  if (v2.firstUncertainIndex !== undefined && options.dropV2Keys !== true) {
    throw conversionError(
      `cannot determine whether etcd accepted log entry ${v2.firstUncertainIndex}: it refers to a v2 key or value that is not UTF-8, and etcd's snapshot has lost those bytes. Start etcd with --snapshot-count 1, check the key, write any key, and stop etcd; or run roster convert with --drop-v2-keys`,
    );
  }
}

/**
 * Raises the revision of a closed store. The store's revision comes from its newest row, so this adds a tombstone for a
 * key that never exists. Unlike a compaction, this preserves history for v3 watches.
 */
export function bumpRevision(backend: Backend, revision: number): void {
  backend.put('key', tombstoneKey(revision, 0), encode(KeyValue, createTombstonePair(`${RESERVED_PREFIX}index`, 0)));
}

/** Throws a RosterError if some keys cannot be added, unless the options allow dropping them. */
export async function addV2Keys(machine: StateMachine, v2: V2Store, options: V2DropOptions): Promise<AddedV2Keys> {
  const v2Missing: string[] = [];
  let v2Keys = 0;
  const nowMs = Date.now();
  for (const leaf of options.dropV2Keys === true ? [] : v2.leaves(nowMs)) {
    if (isNodeKey(leaf.path) && addLeaf(machine, leaf, nowMs)) v2Keys++;
    else v2Missing.push(byteStringToUtf8(leaf.path));
    await commitOrYield(machine);
  }
  if (v2Missing.length > 0 && options.dropV2Conflicts !== true) {
    throw conversionError(
      `these v2 keys conflict with v3 keys, are nested too deeply, or have names that are not valid UTF-8: ${formatNames(v2Missing)}. Roster has one store for both APIs. Rename or delete the keys in etcd, or run roster convert with --drop-v2-conflicts to omit them, or with --drop-v2-keys to omit all v2 keys`,
    );
  }
  return { v2Keys, v2Missing };
}

/** Returns whether the store now contains the leaf. */
function addLeaf(machine: StateMachine, { path, dir, value, expiresMs }: V2Leaf, nowMs: number): boolean {
  const v2: V2Request = {
    ...createDefaultMessage(V2Request),
    op: V2Op.values.CREATE,
    path,
    value: fromByteString(value),
    dir,
    ttl: expiresMs === undefined ? 0 : Math.ceil((expiresMs - nowMs) / 1000),
    has_ttl: expiresMs !== undefined,
    time_ms: nowMs,
  };
  // The lease ID is derived from the request ID.
  const id = randomBytes(8).readBigUInt64BE();
  const request = { ...createDefaultMessage(InternalRequest), id, requester: INTERNAL_REQUESTER, v2 };
  const result = machine.apply(machine.appliedIndex + 1, machine.appliedTerm, request);
  if (result !== undefined && 'action' in result) return true;
  if (expiresMs !== undefined) return false;
  // v3 keys may already provide the same node.
  const existing = readLatestPair(machine.store, path);
  if (dir) return existing === undefined && hasDescendants(machine.store, path);
  return existing?.lease === 0n && bytesEqual(existing.value, v2.value);
}

function formatNames(names: readonly string[]): string {
  const more = names.length > LISTED_NAMES_MAX ? ` and ${names.length - LISTED_NAMES_MAX} more` : '';
  return names.slice(0, LISTED_NAMES_MAX).join(', ') + more;
}
