/**
 * Known bugs that can be added to a run, to check that the simulator finds them. These are bugs at the borders between
 * the code under test and its environment; patch-loader.ts puts bugs into the code itself.
 */
import type { Machine } from '../../../core/machine/machine.ts';
import type { Node } from '../../../core/node/node.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { NodeWal } from '../../../core/node/world.ts';
import { type Message, MessageType } from '../../../core/raft/messages.ts';
import type { WatchResponse } from '../../../core/wire/messages.ts';
import type { Member } from './member.ts';

export interface Bug {
  /** Replaces the log that the node uses. */
  wal?: (inner: NodeWal, member: Member) => NodeWal;
  /** Replaces the state machine that the node uses. */
  machine?: (inner: Machine, member: Member) => Machine;
  /** Replaces each message that is sent. */
  message?: (message: PeerMessage) => PeerMessage[];
  /** Replaces the wait of a client's linearizable read. */
  read?: Node['linearizableRead'];
  /** How often a client proposes each request. */
  proposals?: number;
  /** Converts true milliseconds to those of the member's clock. */
  clock?: (ms: number) => number;
  /**
   * Turns off the check that votes and acknowledgements are durable when they are sent, so that only the consequences
   * can be noticed.
   */
  unwatchedDisk?: boolean;
  /** A power loss takes back what was confirmed in this last number of milliseconds. */
  lyingDiskMs?: number;
  /** Whether a watch response reaches its client. */
  watchResponse?: (response: WatchResponse) => boolean;
  /** Added to the revision from which a watch resumes. */
  resumeSkips?: number;
  /** Whether commits of the backend leave out the rows of keys. */
  commitLosesKeys?: boolean;
}

const { APPEND, PRE_VOTE, VOTE, VOTE_RESPONSE } = MessageType.values;

/** Returns `inner` with some of its methods replaced. */
function instead<T extends object>(inner: T, changes: Partial<T>): T {
  return new Proxy(inner, {
    get(target, name) {
      const value: unknown = Reflect.get(name in changes ? changes : target, name, target);
      return typeof value === 'function' && !(name in changes) ? value.bind(target) : value;
    },
  });
}

/** Returns a function that is true on every `n`-th call. */
function everyNth(n: number): () => boolean {
  let calls = 0;
  return () => ++calls % n === 0;
}

/** A log that reports writes as durable before they are. */
const hastyLog: NonNullable<Bug['wal']> = (inner, member) =>
  instead(inner, {
    append: (entries, hardState, done) => {
      inner.append(entries, hardState, () => {});
      member.later(0, done);
    },
  });

/** A log that writes the term without the vote. */
const votelessLog: NonNullable<Bug['wal']> = (inner) =>
  instead(inner, {
    append: (entries, hardState, done) =>
      inner.append(entries, hardState === undefined ? undefined : { ...hardState, vote: 0n }, done),
  });

/** A state machine that treats every 50th request on member 2 as empty. */
function skippingMachine(): NonNullable<Bug['machine']> {
  const skips = everyNth(50);
  return (inner, { id }) =>
    instead(inner, {
      apply(index, term, request) {
        const skip = id === 2n && request !== undefined && skips();
        return inner.apply(index, term, skip ? undefined : request) ?? (skip ? {} : undefined);
      },
    });
}

function changingRaft(change: (message: Message) => Message[]): NonNullable<Bug['message']> {
  return (message) =>
    message.raft === undefined
      ? [message]
      : change(message.raft).map((raft) => ({ ...message, from: raft.from, raft }));
}

function everyNthEvents(n: number): NonNullable<Bug['watchResponse']> {
  const loses = everyNth(n);
  return ({ events }) => events.length === 0 || !loses();
}

/** Each creates the bug for one run. */
export const BUGS = {
  hastyLog: () => ({ wal: hastyLog }),
  hastyLogUnwatched: () => ({ wal: hastyLog, unwatchedDisk: true }),
  lyingDisk: () => ({ lyingDiskMs: 300, unwatchedDisk: true }),
  votelessLog: () => ({ wal: votelessLog, unwatchedDisk: true }),
  boastfulCandidate: () => ({
    message: changingRaft((message) => {
      const candidate = message.type === VOTE || message.type === PRE_VOTE;
      return [candidate ? { ...message, index: 1_000_000, log_term: message.term } : message];
    }),
  }),
  hastyCommit: () => ({
    message: changingRaft((message) =>
      message.type === APPEND ? [{ ...message, commit: message.index + message.entries.length }] : [message],
    ),
  }),
  twoNames: () => ({
    message: changingRaft((message) => {
      const granted = message.type === VOTE_RESPONSE && !message.reject;
      const other = [1n, 2n, 3n].find((id) => id !== message.from && id !== message.to)!;
      return granted ? [message, { ...message, from: other }] : [message];
    }),
  }),
  skippingMachine: () => ({ machine: skippingMachine() }),
  commitLosesKeys: () => ({ commitLosesKeys: true }),
  localReads: () => ({ read: (done: () => void) => done() }),
  proposedTwice: () => ({ proposals: 2 }),
  fastClock: () => ({ clock: (ms: number) => ms * 2 }),
  lossyWatch: () => ({ watchResponse: everyNthEvents(40) }),
  resumedLate: () => ({ resumeSkips: 1 }),
} as const satisfies Record<string, () => Bug>;
export type BugName = keyof typeof BUGS;
