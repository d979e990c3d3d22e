/**
 * Known bugs that can be planted in a run to verify that the simulator detects them. These bugs sit at the boundary
 * between the code under test and its environment; patch-loader.ts plants bugs in the code itself.
 */
import type { Machine } from '../../../core/machine/machine.ts';
import type { NodeWal } from '../../../core/node/deps.ts';
import type { Node } from '../../../core/node/node.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import { type Message, RaftMessageType } from '../../../core/raft/messages.ts';
import type { WatchResponse } from '../../../core/wire/messages.ts';
import type { Member } from './member.ts';

export interface Bug {
  /** Wraps the node's WAL. */
  wal?: (inner: NodeWal, member: Member) => NodeWal;
  /** Wraps the node's state machine. */
  machine?: (inner: Machine, member: Member) => Machine;
  /** Rewrites each outgoing message. */
  message?: (message: PeerMessage) => PeerMessage[];
  /** Replaces the barrier that a client's linearizable read waits on. */
  read?: Node['linearizableRead'];
  /** Number of times a client proposes each request. */
  proposalsPerRequest?: number;
  /** Converts true time to the member's clock time, in milliseconds. */
  clock?: (ms: number) => number;
  /**
   * Disables the check that votes and acknowledgments are durable before they are sent, so that the bug can be detected
   * only by its effects.
   */
  skipsDurabilityCheck?: boolean;
  /** A power loss discards writes acknowledged within this many milliseconds before it. */
  lyingDiskMs?: number;
  /** Decides whether a watch response is delivered to its client. */
  watchResponse?: (response: WatchResponse) => boolean;
  /** Added to the revision from which a watch resumes. */
  resumeRevisionOffset?: number;
  /** Whether backend commits omit key rows. */
  commitLosesKeys?: boolean;
}

const { APPEND, PRE_VOTE, VOTE, VOTE_RESPONSE } = RaftMessageType.values;

/** Returns `inner` with some of its methods replaced. */
function withOverrides<T extends object>(inner: T, overrides: Partial<T>): T {
  return new Proxy(inner, {
    get(target, name) {
      const value: unknown = Reflect.get(name in overrides ? overrides : target, name, target);
      return typeof value === 'function' && !(name in overrides) ? value.bind(target) : value;
    },
  });
}

/** Returns a function that returns true on every `n`th call. */
function everyNth(n: number): () => boolean {
  let calls = 0;
  return () => ++calls % n === 0;
}

/** A WAL that acknowledges writes before they are durable. */
const withEarlyAck: NonNullable<Bug['wal']> = (inner, member) =>
  withOverrides(inner, {
    append: (entries, hardState, done) => {
      inner.append(entries, hardState, () => {});
      member.schedule(0, done);
    },
  });

/** A WAL that persists the term but not the vote. */
const withoutPersistedVote: NonNullable<Bug['wal']> = (inner) =>
  withOverrides(inner, {
    append: (entries, hardState, done) =>
      inner.append(entries, hardState === undefined ? undefined : { ...hardState, vote: 0n }, done),
  });

/** A state machine that treats every 50th request on member 2 as empty. */
function createSkippingMachine(): NonNullable<Bug['machine']> {
  const shouldSkip = everyNth(50);
  return (inner, { id }) =>
    withOverrides(inner, {
      apply(index, term, request) {
        const skip = id === 2n && request !== undefined && shouldSkip();
        return inner.apply(index, term, skip ? undefined : request) ?? (skip ? {} : undefined);
      },
    });
}

function rewriteRaftMessages(change: (message: Message) => Message[]): NonNullable<Bug['message']> {
  return (message) =>
    message.raft === undefined
      ? [message]
      : change(message.raft).map((raft) => ({ ...message, from: raft.from, raft }));
}

function dropEveryNthResponse(n: number): NonNullable<Bug['watchResponse']> {
  const shouldDrop = everyNth(n);
  return ({ events }) => events.length === 0 || !shouldDrop();
}

/** Bug factories. Each run gets a new instance. */
export const BUGS = {
  hastyLog: () => ({ wal: withEarlyAck }),
  hastyLogUnwatched: () => ({ wal: withEarlyAck, skipsDurabilityCheck: true }),
  lyingDisk: () => ({ lyingDiskMs: 300, skipsDurabilityCheck: true }),
  votelessLog: () => ({ wal: withoutPersistedVote, skipsDurabilityCheck: true }),
  boastfulCandidate: () => ({
    message: rewriteRaftMessages((message) => {
      const candidate = message.type === VOTE || message.type === PRE_VOTE;
      return [candidate ? { ...message, index: 1_000_000, log_term: message.term } : message];
    }),
  }),
  hastyCommit: () => ({
    message: rewriteRaftMessages((message) =>
      message.type === APPEND ? [{ ...message, commit: message.index + message.entries.length }] : [message],
    ),
  }),
  twoNames: () => ({
    message: rewriteRaftMessages((message) => {
      const granted = message.type === VOTE_RESPONSE && !message.reject;
      const other = [1n, 2n, 3n].find((id) => id !== message.from && id !== message.to)!;
      return granted ? [message, { ...message, from: other }] : [message];
    }),
  }),
  skippingMachine: () => ({ machine: createSkippingMachine() }),
  commitLosesKeys: () => ({ commitLosesKeys: true }),
  localReads: () => ({ read: (done: () => void) => done() }),
  proposedTwice: () => ({ proposalsPerRequest: 2 }),
  fastClock: () => ({ clock: (ms: number) => ms * 2 }),
  lossyWatch: () => ({ watchResponse: dropEveryNthResponse(40) }),
  resumedLate: () => ({ resumeRevisionOffset: 1 }),
} as const satisfies Record<string, () => Bug>;
export type BugName = keyof typeof BUGS;
