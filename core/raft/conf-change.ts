/**
 * Configuration changes as pure functions that determine which members vote before, during and after a change. Changing
 * a single voter takes one entry (dissertation 4.1). Any other change goes through a joint configuration, which
 * requires majorities of both the old and the new voters (paper section 6).
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import { decode } from '../wire/binary.ts';
import { bytes, type Decoded, type EnumType, enumeration, message, repeated, sub, uint64 } from '../wire/schema.ts';
import { EntryType, type LogEntry } from '../wire/stored.ts';
import { NO_NODE } from './config.ts';
import type { ConfState } from './messages.ts';

export const ConfChangeType = {
  name: 'roster.raft.ConfChangeType',
  /** ADD_VOTER also promotes a learner, and ADD_LEARNER also demotes a voter. */
  values: { ADD_VOTER: 0, ADD_LEARNER: 1, REMOVE: 2 },
} as const satisfies EnumType;

export const ConfTransition = {
  name: 'roster.raft.ConfTransition',
  /**
   * AUTO: uses one entry for a single change, and otherwise behaves like JOINT. JOINT: the leader leaves the joint
   * configuration automatically. JOINT_EXPLICIT: the leader leaves it only on request.
   */
  values: { AUTO: 0, JOINT: 1, JOINT_EXPLICIT: 2 },
} as const satisfies EnumType;

export const SingleConfChange = message('roster.raft.SingleConfChange', {
  type: enumeration(1, ConfChangeType),
  node: uint64(2),
});
export type SingleConfChange = Decoded<typeof SingleConfChange>;

/**
 * The payload of a CONF_CHANGE entry. An empty `changes` list leaves the joint configuration. `context` is reserved for
 * the driver.
 */
export const ConfChange = message('roster.raft.ConfChange', {
  transition: enumeration(1, ConfTransition),
  changes: repeated(sub(2, () => SingleConfChange)),
  context: bytes(3),
});
export type ConfChange = Decoded<typeof ConfChange>;

/** Leaves a joint configuration. */
export const LEAVE_JOINT: ConfChange = {
  transition: ConfTransition.values.AUTO,
  changes: [],
  context: new Uint8Array(0),
};

/**
 * Decodes a CONF_CHANGE entry. Throws a RosterError if decoding fails, for example because a newer version wrote the
 * entry.
 */
export function decodeConfChange(entry: LogEntry): ConfChange {
  assert(entry.type === EntryType.values.CONF_CHANGE, 'raft: the entry is not a configuration change');
  return decode(ConfChange, entry.data);
}

export function isJoint(conf: ConfState): boolean {
  return conf.voters_outgoing.length > 0;
}

export function hasVote(conf: ConfState, id: bigint): boolean {
  return conf.voters.includes(id) || conf.voters_outgoing.includes(id);
}

/** Whether `id` is the only voter in `conf`. */
export function isSoleVoter({ voters, voters_outgoing }: ConfState, id: bigint): boolean {
  return voters_outgoing.length === 0 && voters.length === 1 && voters[0] === id;
}

/** Builds the initial configuration of a new cluster. `voters` is empty for a node that joins an existing cluster. */
export function createConfState(voters: readonly bigint[]): ConfState {
  return { voters: sortIds(voters), learners: [], voters_outgoing: [], learners_next: [], auto_leave: false };
}

function sortIds(ids: Iterable<bigint>): bigint[] {
  const list = [...ids].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
  for (const [i, id] of list.entries()) {
    assert(id !== NO_NODE, 'raft: a member needs an id');
    assert(i === 0 || list[i - 1] !== id, 'raft: a member is listed twice');
  }
  return list;
}

function preconditionError(text: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

/**
 * Returns the configuration after `change`, or an error if the change is not allowed. Deterministic, so all nodes
 * agree.
 */
export function computeNextConf(conf: ConfState, change: ConfChange): ConfState | RosterError {
  if (change.changes.length === 0)
    return isJoint(conf) ? leaveJoint(conf) : preconditionError('the configuration is not joint');
  if (isJoint(conf)) return preconditionError('the joint configuration must be left before the next change');
  const joint = change.transition !== ConfTransition.values.AUTO || change.changes.length > 1;
  const next = applySingleChanges(conf, change.changes, joint);
  if (next instanceof RosterError || !joint) return next;
  return { ...next, auto_leave: change.transition !== ConfTransition.values.JOINT_EXPLICIT };
}

/** Returns the configuration after `entry`, which a leader appended while `conf` was active. */
export function applyConfEntry(conf: ConfState, entry: LogEntry): ConfState {
  const next = computeNextConf(conf, decodeConfChange(entry));
  // The leader has validated the change against the same configuration: only one change is pending at a time.
  assert(!(next instanceof RosterError), 'raft: the log has an invalid configuration change');
  return next;
}

/** Leaves the joint configuration. Outgoing voters are removed, or demoted to learners if the change requested that. */
function leaveJoint(conf: ConfState): ConfState {
  return {
    voters: conf.voters,
    learners: sortIds([...conf.learners, ...conf.learners_next]),
    voters_outgoing: [],
    learners_next: [],
    auto_leave: false,
  };
}

function applySingleChanges(
  conf: ConfState,
  changes: readonly SingleConfChange[],
  joint: boolean,
): ConfState | RosterError {
  const voters = new Set(conf.voters);
  const learners = new Set(conf.learners);
  const outgoing = new Set(joint ? conf.voters : []);
  const learnersNext = new Set<bigint>();
  const touched = new Set<bigint>();
  for (const { type, node } of changes) {
    if (node === NO_NODE) return preconditionError('a change of the configuration names no member');
    if (touched.has(node)) return preconditionError('a change of the configuration names a member twice');
    touched.add(node);
    voters.delete(node);
    learners.delete(node);
    if (type === ConfChangeType.values.ADD_VOTER) voters.add(node);
    // A member cannot be a learner while it is still an outgoing voter.
    else if (type === ConfChangeType.values.ADD_LEARNER) (outgoing.has(node) ? learnersNext : learners).add(node);
  }
  if (voters.size === 0) return preconditionError('a configuration needs a voter');
  return {
    voters: sortIds(voters),
    learners: sortIds(learners),
    voters_outgoing: sortIds(outgoing),
    learners_next: sortIds(learnersNext),
    auto_leave: false,
  };
}
