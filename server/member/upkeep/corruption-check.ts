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
import { sleep } from '../../../lib/host/wait.ts';
import type { Logger } from '../../config/log.ts';

/** Generous, because the member hashes all of its data in the background. */
const ASK_TIMEOUT_MS = 60_000;
/** As in etcd, reported as the corrupt member if no majority agrees. */
const UNKNOWN_MEMBER = 0n;

/** The hash of a member's keys. */
export interface MemberHash extends KvHashResult {
  /** The member's store revision when it responded. */
  readonly currentRevision: number;
}

export interface CorruptionWorld {
  readonly selfId: bigint;
  readonly node: Pick<Node, 'propose' | 'status' | 'linearizableRead'>;
  readonly machine: Pick<StateMachine, 'hashKeys' | 'membership' | 'store' | 'alarms'>;
  /** Fetches the hash at `revision` from a peer URL. Rejects if the hash is unavailable. */
  askHash(peerUrl: string, revision: number, timeoutMs: number): Promise<MemberHash>;
  readonly log: Pick<Logger, 'error' | 'info' | 'warn'>;
}

/** Runs until `signal` is aborted. The leader compares the members every `intervalMs`. */
export async function keepComparing(world: CorruptionWorld, intervalMs: number, signal: AbortSignal): Promise<void> {
  for (;;) {
    await sleep(intervalMs, signal);
    if (signal.aborted) return;
    if (!world.node.status().isLeader) continue;
    await compareMembers(world).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
      world.log.warn({ error }, 'cannot run the data consistency check');
    });
  }
}

/** Compares the members once and raises the resulting alarms. Returns the members that differ. */
export async function compareMembers(world: CorruptionWorld): Promise<bigint[]> {
  await read(world);
  const own = await hashOf(world.machine, 0);
  const others = await hashesOfOthers(world, own.revision);
  // After this read, the local store has every revision that the other members could have had when they responded.
  await read(world);
  const { revision } = world.machine.store;
  const corrupt = judge(new Map([[world.selfId, own], ...others]), revision);
  for (const memberID of corrupt) await raise(world, memberID);
  return corrupt;
}

/**
 * Throws a DATA_LOSS RosterError if this member's keys differ from at least half of the comparable members (etcd:
 * InitialCorruptCheck).
 */
export async function checkBeforeStart(world: CorruptionWorld): Promise<void> {
  const own = await hashOf(world.machine, 0);
  const others = await hashesOfOthers(world, own.revision);
  const same = [...others.values()].filter((other) => comparable(own, other));
  const different = same.filter(({ hash }) => hash !== own.hash);
  world.log.info(
    { revision: own.revision, compared: same.length, different: different.length },
    'compared data with the other members',
  );
  if (different.length === 0 || different.length < same.length / 2) return;
  throw otherError(
    GrpcStatus.DATA_LOSS,
    `found data inconsistency with peers: at revision ${own.revision}, ${different.length} of ${same.length} members have different data from this member. Remove this member and add it again with an empty data directory`,
  );
}

/**
 * Returns the members whose hash differs from the majority, or {@link UNKNOWN_MEMBER} if there is no majority. Members
 * ahead of the leader's revision, `current`, are always included.
 */
export function judge(hashes: ReadonlyMap<bigint, MemberHash>, current: number): bigint[] {
  const ahead = [...hashes].filter(([, { currentRevision }]) => currentRevision > current).map(([id]) => id);
  // Hashes are comparable only at the same revision and compact revision. Members that differ in either are left for
  // the next check.
  const groups = new Map<string, Map<number, bigint[]>>();
  for (const [id, { hash, revision, compactRevision }] of hashes) {
    if (ahead.includes(id)) continue;
    const place = `${revision} ${compactRevision}`;
    const byHash = groups.get(place) ?? new Map<number, bigint[]>();
    byHash.set(hash, [...(byHash.get(hash) ?? []), id]);
    groups.set(place, byHash);
  }
  const corrupt = [...ahead];
  for (const byHash of groups.values()) {
    if (byHash.size < 2) continue;
    const sorted = [...byHash.values()].sort((a, b) => b.length - a.length);
    const [most, ...rest] = sorted as [bigint[], ...bigint[][]];
    const others = rest.flat();
    if (most.length > others.length) corrupt.push(...others);
    else corrupt.push(UNKNOWN_MEMBER);
  }
  return corrupt;
}

function comparable(a: KvHashResult, b: KvHashResult): boolean {
  return a.revision === b.revision && a.compactRevision === b.compactRevision;
}

function read(world: CorruptionWorld): Promise<void> {
  return new Promise((resolve, reject) => {
    world.node.linearizableRead((error) => (error === undefined ? resolve() : reject(error)));
  });
}

/** Hashes the keys of this member at `revision` (0 for the current one). Rejects with a RosterError. */
export function hashOf(machine: Pick<StateMachine, 'hashKeys' | 'store'>, revision: number): Promise<MemberHash> {
  return new Promise((resolve, reject) => {
    const done = (result: KvHashResult | RosterError) => {
      if (result instanceof RosterError) reject(result);
      else resolve({ ...result, currentRevision: machine.store.revision });
    };
    machine.hashKeys(revision, done, 'members');
  });
}

/** Omits members that do not respond. */
async function hashesOfOthers(world: CorruptionWorld, revision: number): Promise<Map<bigint, MemberHash>> {
  const others = world.machine.membership.members.filter(({ ID }) => ID !== world.selfId);
  const answers = await Promise.all(others.map((member) => ask(world, member, revision)));
  return new Map(answers.flatMap((answer, i) => (answer === undefined ? [] : [[others[i]!.ID, answer] as const])));
}

async function ask(
  world: CorruptionWorld,
  { peerURLs, ID }: Member,
  revision: number,
): Promise<MemberHash | undefined> {
  try {
    return await Promise.any(peerURLs.map((url) => world.askHash(url, revision, ASK_TIMEOUT_MS)));
  } catch (error) {
    const { errors } = error as AggregateError;
    world.log.warn({ member: ID.toString(16), error: errors[0] }, "cannot fetch a member's data hash");
    return undefined;
  }
}

function raise(world: CorruptionWorld, memberID: bigint): Promise<void> {
  const { CORRUPT } = AlarmType.values;
  if (world.machine.alarms.of(memberID, CORRUPT) !== undefined) return Promise.resolve();
  world.log.error(
    { member: memberID.toString(16) },
    memberID === UNKNOWN_MEMBER
      ? 'CORRUPT: members have inconsistent data and no majority agrees. Writes are rejected until the alarm is disarmed'
      : "CORRUPT: a member's data differs from the majority. Remove the member, add it again with an empty data directory, then disarm the alarm",
  );
  const alarm = { action: AlarmAction.values.ACTIVATE, memberID, alarm: CORRUPT, automatic: false };
  return new Promise((resolve) => {
    world.node.propose({ alarm }, (result) => {
      if (result instanceof RosterError) world.log.error({ error: result }, 'cannot raise the CORRUPT alarm');
      resolve();
    });
  });
}
