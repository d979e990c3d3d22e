/**
 * etcd's rules for membership changes, as pure functions. The leader checks them before proposing a change; once
 * proposed, a change is never rejected. The strict rules prevent an operator from losing quorum through a change.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import type { Member } from '../wire/messages.ts';
import type { MemberChange } from '../wire/stored.ts';
import { isPeerUrlTaken } from './membership.ts';
import { parsePeerUrls } from './peer-urls.ts';

/** A learner can be promoted once it has this fraction of the leader's log (etcd: readyPercentThreshold). */
const LEARNER_READY_RATIO = 0.9;

export interface MembershipLimits {
  /** Reject changes if quorum is at risk before or after the change. etcd: --strict-reconfig-check. */
  strictReconfigCheck: boolean;
  /** Maximum number of learners. etcd: --max-learners. */
  maxLearners: number;
}

/** etcd's defaults. */
export const MEMBERSHIP_LIMITS: Readonly<MembershipLimits> = { strictReconfigCheck: true, maxLearners: 1 };

/** The part of the membership that the rules use. */
export interface MembershipView {
  readonly members: readonly Member[];
  isRemoved(id: bigint): boolean;
}

/** Member state that only the leader tracks. See ClusterView in core/machine/machine.ts. */
export interface LeaderView {
  readonly lastIndex: number;
  isActive(id: bigint): boolean;
  match(id: bigint): number;
}

/** Returns an error if `change` is not currently allowed, otherwise `undefined`. */
export function checkMemberChange(
  membership: MembershipView,
  change: Omit<MemberChange, 'id'>,
  view: LeaderView,
  limits: MembershipLimits,
): RosterError | undefined {
  if (change.add !== undefined) return checkAdd(membership, change.add, view, limits);
  if (change.promote !== undefined) return checkPromote(membership.members, change.promote, view, limits);
  if (change.remove !== undefined) return checkRemove(membership.members, change.remove, view, limits);
  return otherError(GrpcStatus.INVALID_ARGUMENT, 'a membership change must name a member');
}

/**
 * Runs the checks in etcd's order: MemberBadURLs; in strict mode, MemberNotEnoughStarted (if the new voter never
 * started, quorum would exceed the number of started voters) and Unhealthy (the new voter counts as down); then
 * MemberNotFound (the ID was removed), MemberExist, PeerURLExist and TooManyLearners.
 */
function checkAdd(
  membership: MembershipView,
  added: Member,
  view: LeaderView,
  { strictReconfigCheck, maxLearners }: MembershipLimits,
): RosterError | undefined {
  const { members } = membership;
  if (parsePeerUrls(added.peerURLs) === undefined) return rosterError('MemberBadURLs');
  if (strictReconfigCheck) {
    const voters = filterVoters(members);
    if (!added.isLearner && !isReadyToAddVoter(voters)) return rosterError('MemberNotEnoughStarted');
    if (voters.length > 1 && countActive(voters, view) < quorumSize(voters.length + 1)) return rosterError('Unhealthy');
  }
  if (membership.isRemoved(added.ID)) return rosterError('MemberNotFound');
  if (members.some(({ ID }) => ID === added.ID)) return rosterError('MemberExist');
  if (isPeerUrlTaken(members, added.peerURLs)) return rosterError('PeerURLExist');
  const learners = members.length - filterVoters(members).length;
  return added.isLearner && learners >= maxLearners ? rosterError('TooManyLearners') : undefined;
}

/**
 * Checks for MemberNotFound, MemberNotLearner and LearnerNotReady. Strict mode also checks for MemberNotEnoughStarted,
 * and returns LearnerNotReady if the new quorum depends on an unreachable learner.
 */
function checkPromote(
  members: readonly Member[],
  id: bigint,
  view: LeaderView,
  { strictReconfigCheck }: MembershipLimits,
): RosterError | undefined {
  const member = members.find(({ ID }) => ID === id);
  if (member === undefined) return rosterError('MemberNotFound');
  if (!member.isLearner) return rosterError('MemberNotLearner');
  if (view.match(id) < view.lastIndex * LEARNER_READY_RATIO) return rosterError('LearnerNotReady');
  if (!strictReconfigCheck) return undefined;
  const voters = filterVoters(members);
  // The learner counts as started: otherwise it could not be in sync.
  if (countStarted(voters) + 1 < quorumSize(voters.length + 1)) return rosterError('MemberNotEnoughStarted');
  // A dead learner keeps its match index, so it can still look in sync. etcd has no such check.
  const isNeeded = countActive(voters, view) < quorumSize(voters.length + 1);
  return isNeeded && !view.isActive(id) ? rosterError('LearnerNotReady') : undefined;
}

/**
 * Returns MemberNotFound for an unknown or already removed member. A learner can always be removed; the last voter
 * cannot (MemberNotEnoughStarted). Strict mode also checks for MemberNotEnoughStarted and Unhealthy. An unreachable
 * voter is not part of the active quorum, so it can be removed.
 */
function checkRemove(
  members: readonly Member[],
  id: bigint,
  view: LeaderView,
  { strictReconfigCheck }: MembershipLimits,
): RosterError | undefined {
  const member = members.find(({ ID }) => ID === id);
  if (member === undefined) return rosterError('MemberNotFound');
  if (member.isLearner) return undefined;
  const others = filterVoters(members).filter(({ ID }) => ID !== id);
  if (others.length === 0) return rosterError('MemberNotEnoughStarted');
  if (!strictReconfigCheck) return undefined;
  if (countStarted(others) < quorumSize(others.length)) return rosterError('MemberNotEnoughStarted');
  if (!view.isActive(id)) return undefined;
  return countActive(others, view) < quorumSize(others.length) ? rosterError('Unhealthy') : undefined;
}

/** As in etcd, a single-member cluster may grow, even though it is unavailable until the second member starts. */
function isReadyToAddVoter(voters: readonly Member[]): boolean {
  const started = countStarted(voters);
  return (voters.length === 1 && started === 1) || started >= quorumSize(voters.length + 1);
}

function filterVoters(members: readonly Member[]): Member[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/** A member publishes its name when it starts. */
function countStarted(members: readonly Member[]): number {
  return members.filter(({ name }) => name !== '').length;
}

function countActive(members: readonly Member[], view: LeaderView): number {
  return members.filter(({ ID }) => view.isActive(ID)).length;
}

function quorumSize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
