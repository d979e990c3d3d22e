/**
 * Checks that all members hold the same data. The leader periodically compares key hashes at a single revision
 * (--corrupt-check-time), and a member can verify its data before it starts. See core/mvcc/kv-hash.ts for the hash and
 * core/apply/alarms.ts for the alarm.
 */

import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import type { KvHashResult } from '../../../core/mvcc/kv-hash.ts';
import type { Node } from '../../../core/node/node.ts';
import { AlarmAction, AlarmType, type Member } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Logger } from '../../config/log.ts';

/** Generous, because the member hashes all of its data in the background. */
const FETCH_TIMEOUT_MS = 60_000;
/** As in etcd, reported as the corrupt member if no majority agrees. */
const UNKNOWN_MEMBER = 0n;

/** The hash of a member's keys. */
export interface MemberHash extends KvHashResult {
  /** The member's store revision when it responded. */
  readonly currentRevision: number;
}

export interface CorruptionCheckDeps {
  readonly selfId: bigint;
  readonly node: Pick<Node, 'propose' | 'status' | 'linearizableRead'>;
  readonly machine: Pick<StateMachine, 'hashKeys' | 'membership' | 'store' | 'alarms'>;
  /** Fetches the hash at `revision` from a peer URL. Rejects if the hash is unavailable. */
  fetchHash(peerUrl: string, revision: number, timeoutMs: number): Promise<MemberHash>;
  readonly log: Pick<Logger, 'error' | 'info' | 'warn'>;
}

/** Runs until `signal` is aborted. The leader compares the members every `intervalMs`. */
export async function monitorCorruption(
  deps: CorruptionCheckDeps,
  intervalMs: number,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await sleep(intervalMs, signal);
    if (signal.aborted) return;
    if (!deps.node.status().isLeader) continue;
    await compareMembers(deps).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
      deps.log.warn({ error }, 'cannot run the data consistency check');
    });
  }
}

/** Compares the members once and raises the resulting alarms. Returns the members that differ. */
export async function compareMembers(deps: CorruptionCheckDeps): Promise<bigint[]> {
  await awaitLinearizableRead(deps);
  const own = await computeMemberHash(deps.machine, 0);
  const others = await fetchPeerHashes(deps, own.revision);
  // After this read, the local store has every revision that the other members could have had when they responded.
  await awaitLinearizableRead(deps);
  const { revision } = deps.machine.store;
  const corrupt = findCorruptMembers(new Map([[deps.selfId, own], ...others]), revision);
  for (const memberID of corrupt) await raiseCorruptAlarm(deps, memberID);
  return corrupt;
}

/**
 * Throws a DATA_LOSS RosterError if this member's keys differ from at least half of the comparable members (etcd:
 * InitialCorruptCheck).
 */
export async function checkBeforeStart(deps: CorruptionCheckDeps): Promise<void> {
  const own = await computeMemberHash(deps.machine, 0);
  const others = await fetchPeerHashes(deps, own.revision);
  const comparableHashes = [...others.values()].filter((other) => isComparable(own, other));
  const different = comparableHashes.filter(({ hash }) => hash !== own.hash);
  deps.log.info(
    { revision: own.revision, compared: comparableHashes.length, different: different.length },
    'compared data with the other members',
  );
  if (different.length === 0 || different.length < comparableHashes.length / 2) return;
  throw otherError(
    GrpcStatus.DATA_LOSS,
    `found data inconsistency with peers: at revision ${own.revision}, ${different.length} of ${comparableHashes.length} members have different data from this member. Remove this member and add it again with an empty data directory`,
  );
}

/**
 * Returns the members whose hash differs from the majority, or {@link UNKNOWN_MEMBER} if there is no majority. Members
 * ahead of the leader's revision, `current`, are always included.
 */
export function findCorruptMembers(hashes: ReadonlyMap<bigint, MemberHash>, current: number): bigint[] {
  const ahead = [...hashes].filter(([, { currentRevision }]) => currentRevision > current).map(([id]) => id);
  // Hashes are comparable only at the same revision and compact revision. Members that differ in either are left for
  // the next check.
  const groups = new Map<string, Map<number, bigint[]>>();
  for (const [id, { hash, revision, compactRevision }] of hashes) {
    if (ahead.includes(id)) continue;
    const groupKey = `${revision} ${compactRevision}`;
    const byHash = groups.get(groupKey) ?? new Map<number, bigint[]>();
    byHash.set(hash, [...(byHash.get(hash) ?? []), id]);
    groups.set(groupKey, byHash);
  }
  const corrupt = [...ahead];
  for (const byHash of groups.values()) {
    if (byHash.size < 2) continue;
    const sorted = [...byHash.values()].sort((a, b) => b.length - a.length);
    const [largest, ...rest] = sorted as [bigint[], ...bigint[][]];
    const others = rest.flat();
    if (largest.length > others.length) corrupt.push(...others);
    else corrupt.push(UNKNOWN_MEMBER);
  }
  return corrupt;
}

function isComparable(a: KvHashResult, b: KvHashResult): boolean {
  return a.revision === b.revision && a.compactRevision === b.compactRevision;
}

function awaitLinearizableRead(deps: CorruptionCheckDeps): Promise<void> {
  return new Promise((resolve, reject) => {
    deps.node.linearizableRead((error) => (error === undefined ? resolve() : reject(error)));
  });
}

/** Hashes the keys of this member at `revision` (0 for the current one). Rejects with a RosterError. */
export function computeMemberHash(
  machine: Pick<StateMachine, 'hashKeys' | 'store'>,
  revision: number,
): Promise<MemberHash> {
  return new Promise((resolve, reject) => {
    const done = (result: KvHashResult | RosterError) => {
      if (result instanceof RosterError) reject(result);
      else resolve({ ...result, currentRevision: machine.store.revision });
    };
    machine.hashKeys(revision, done, 'members');
  });
}

/** Omits members that do not respond. */
async function fetchPeerHashes(deps: CorruptionCheckDeps, revision: number): Promise<Map<bigint, MemberHash>> {
  const others = deps.machine.membership.members.filter(({ ID }) => ID !== deps.selfId);
  const responses = await Promise.all(others.map((member) => fetchPeerHash(deps, member, revision)));
  return new Map(responses.flatMap((answer, i) => (answer === undefined ? [] : [[others[i]!.ID, answer] as const])));
}

async function fetchPeerHash(
  deps: CorruptionCheckDeps,
  { peerURLs, ID }: Member,
  revision: number,
): Promise<MemberHash | undefined> {
  try {
    return await Promise.any(peerURLs.map((url) => deps.fetchHash(url, revision, FETCH_TIMEOUT_MS)));
  } catch (error) {
    const { errors } = error as AggregateError;
    deps.log.warn({ member: ID.toString(16), error: errors[0] }, "cannot fetch a member's data hash");
    return undefined;
  }
}

function raiseCorruptAlarm(deps: CorruptionCheckDeps, memberID: bigint): Promise<void> {
  const { CORRUPT } = AlarmType.values;
  if (deps.machine.alarms.find(memberID, CORRUPT) !== undefined) return Promise.resolve();
  deps.log.error(
    { member: memberID.toString(16) },
    memberID === UNKNOWN_MEMBER
      ? 'CORRUPT: members have inconsistent data and no majority agrees. Writes are rejected until the alarm is disarmed'
      : "CORRUPT: a member's data differs from the majority. Remove the member, add it again with an empty data directory, then disarm the alarm",
  );
  const alarm = { action: AlarmAction.values.ACTIVATE, memberID, alarm: CORRUPT, automatic: false };
  return new Promise((resolve) => {
    deps.node.propose({ alarm }, (result) => {
      if (result instanceof RosterError) deps.log.error({ error: result }, 'cannot raise the CORRUPT alarm');
      resolve();
    });
  });
}
