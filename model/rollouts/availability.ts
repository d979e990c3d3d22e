/**
 * Decides whether enough other instances are serving for one to restart.
 *
 * A member's record outlives its process by up to 30 s, and lags behind its health. The head of the queue therefore
 * calls the members that it relies on, and starts its turn only while their answers are recent.
 */
import { InvalidRecord } from '../invalid-record.ts';
import { parseOverride } from '../services/override.ts';
import { hasTurn, type InstanceRolloutState, isSteady, type ValueSet } from './instance.ts';
import type { RolloutPolicy } from './policy.ts';
import { type Availability, type RolloutMember, type Shortage, UNAVAILABLE_LISTED_MAX } from './records.ts';

/** How long an answer is valid, and how long a member may take to give it before it is reported as unresponsive. */
export const ANSWER_MS = 5_000;
/** Additional members to call, so that a slow one delays nothing. */
const SPARE_CALLS = 2;

export function toAvailability(state: InstanceRolloutState<ValueSet>): Availability {
  if (hasTurn(state)) return 'restarting';
  if (state.health.kind === 'unhealthy') return 'unhealthy';
  if (!isSteady(state)) return 'starting';
  return state.isDrained ? 'drained' : 'serving';
}

/** How many other instances must be serving before this one takes a turn. `others` includes those that have vanished. */
export function countRequired(
  { outlook, isDrained, health }: InstanceRolloutState<ValueSet>,
  others: number,
  { minAvailable = Math.min(others, 1) }: RolloutPolicy,
): number {
  return outlook?.isForced || isDrained || health.kind !== 'healthy' ? 0 : minAvailable;
}

/**
 * Matches by name, for a member that does not register itself. `overrides` are those of the service that its group is
 * named after, by instance ID. A default ID starts with the hostname.
 */
export function isDrainedByName(instance: string, overrides: ReadonlyMap<string, string>): boolean {
  return [...overrides].some(([id, text]) => {
    const override = id === instance || id.startsWith(`${instance}:`) ? parseOverride(text) : undefined;
    if (override === undefined || override instanceof InvalidRecord) return false;
    return override.state !== undefined || override.weight === 0;
  });
}

/** Another member of the group. */
export interface Peer {
  readonly keyName: string;
  readonly member: RolloutMember;
  /** This instance's latest call to it. */
  readonly call: { readonly sentMs: number; readonly isAnswered: boolean } | undefined;
}

export type RollCallStep =
  /** `untilMs` is when the first of the answers expires. */
  | { readonly kind: 'confirmed'; readonly untilMs: number }
  | { readonly kind: 'call'; readonly peers: readonly Peer[] }
  | { readonly kind: 'listen'; readonly untilMs: number }
  | { readonly kind: 'blocked'; readonly shortage: Shortage };

const isUnresponsive = ({ call }: Peer, nowMs: number): boolean =>
  call !== undefined && !call.isAnswered && nowMs >= call.sentMs + ANSWER_MS;

const listCandidates = (peers: readonly Peer[], nowMs: number): Peer[] =>
  peers.filter((peer) => peer.member.availability === 'serving' && !isUnresponsive(peer, nowMs));

/** Whether reading more of the group's members cannot help. */
export const hasEnoughPeers = (peers: readonly Peer[], required: number, nowMs: number): boolean =>
  listCandidates(peers, nowMs).length >= required + SPARE_CALLS;

export function decideRollCall(peers: readonly Peer[], required: number, nowMs: number): RollCallStep {
  const candidates = listCandidates(peers, nowMs);
  if (candidates.length < required) {
    const unavailable = peers
      .filter((peer) => !candidates.includes(peer))
      .slice(0, UNAVAILABLE_LISTED_MAX)
      .map(({ member: { instance, availability } }) => ({
        instance,
        cause: availability === 'serving' ? ('unresponsive' as const) : availability,
      }));
    return { kind: 'blocked', shortage: { required, serving: candidates.length, unavailable } };
  }
  const isRecent = ({ call }: Peer): boolean => call !== undefined && nowMs < call.sentMs + ANSWER_MS;
  const isConfirmed = (peer: Peer): boolean => isRecent(peer) && peer.call?.isAnswered === true;
  const confirmed = candidates.filter(isConfirmed);
  if (confirmed.length >= required) return { kind: 'confirmed', untilMs: findExpiry(confirmed, nowMs) };
  const chosen = candidates.slice(0, required + SPARE_CALLS);
  const due = chosen.filter((peer) => !isRecent(peer));
  if (due.length > 0) return { kind: 'call', peers: due };
  return { kind: 'listen', untilMs: findExpiry(chosen, nowMs) };
}

const findExpiry = (peers: readonly Peer[], nowMs: number): number =>
  Math.min(nowMs, ...peers.flatMap(({ call }) => call?.sentMs ?? [])) + ANSWER_MS;

export function withVanished(shortage: Shortage, vanished: readonly string[]): Shortage {
  const all = [...shortage.unavailable, ...vanished.map((instance) => ({ instance, cause: 'vanished' as const }))];
  return { ...shortage, unavailable: all.slice(0, UNAVAILABLE_LISTED_MAX) };
}
