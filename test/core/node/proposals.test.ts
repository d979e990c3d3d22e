/** Tests pending-request bookkeeping for cases that are hard to reach through a full node. */
import { describe, expect, it } from 'vitest';
import { NODE_LIMITS } from '../../../core/node/deps.ts';
import { type Proposal, Proposals } from '../../../core/node/proposals.ts';
import { put } from './harness.ts';

const TERM = 1;
const BYTES = 1024;

function createProposals(outcomes: string[], ...names: string[]): Proposal[] {
  return names.map((name) => ({
    id: 1n,
    request: { id: 1n, ...put(name) },
    change: undefined,
    data: new Uint8Array(10),
    done: (result) => outcomes.push(`${name} ${(result as { code?: string }).code}`),
    deadlineTick: 5,
    boundTerm: 0,
  }));
}

describe('Proposals', () => {
  it('requeues requests overwritten by another leader, and keeps the entries of later requests', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [a, b, c, d] = createProposals(outcomes, 'a', 'b', 'c', 'd') as [Proposal, Proposal, Proposal, Proposal];
    for (const proposal of [a, b, c, d]) pending.add(proposal);
    pending.takeBatch(TERM, BYTES);
    pending.markAppended([a, b, c], 5, 1);
    // Entry 5 survived, entry 6 came from another leader in term 2, and entry 7 started this node's term 3.
    pending.markAppended([d], 8, 3);
    expect(pending.take(5, 1)).toBe(a);
    expect(pending.take(6, 2)).toBeUndefined();
    expect(pending.take(7, 3)).toBeUndefined();
    expect(pending.take(8, 3)).toBe(d);
    expect({ pending: pending.count, bytes: pending.bytes }).toEqual({ pending: 2, bytes: 20 });
    expect(pending.takeBatch(3, BYTES)).toEqual([b, c]);
    expect(outcomes).toEqual([]);
  });

  it('counts each request once, regardless of its outcome', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    for (const proposal of createProposals(outcomes, 'a', 'b')) pending.add(proposal);
    pending.markAppended(pending.takeBatch(TERM, BYTES), 1, 1);
    for (const proposal of createProposals(outcomes, 'c')) pending.add(proposal);
    pending.take(1, 1);
    pending.expire(5);
    expect({ pending: pending.count, bytes: pending.bytes }).toEqual({ pending: 1, bytes: 10 });
    pending.take(2, 1);
    expect({ pending: pending.count, bytes: pending.bytes }).toEqual({ pending: 0, bytes: 0 });
    // "a" was already taken for applying, but its deadline passed before it got a response.
    expect(outcomes).toEqual(['a Timeout', 'b Timeout', 'c Timeout']);
  });

  it('asserts that none of its entries are skipped', () => {
    const pending = new Proposals(NODE_LIMITS);
    for (const proposal of createProposals([], 'a')) pending.add(proposal);
    pending.markAppended(pending.takeBatch(TERM, BYTES), 1, 1);
    expect(() => pending.take(2, 1)).toThrow(/left out/);
  });

  it('skips requests that were already taken when rejecting all requests', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    for (const proposal of createProposals(outcomes, 'a', 'b')) pending.add(proposal);
    pending.markAppended(pending.takeBatch(TERM, BYTES), 1, 1);
    pending.take(1, 1);
    pending.rejectAll({ code: 'Stopped' } as never);
    expect({ outcomes, pending: pending.count, bytes: pending.bytes }).toEqual({
      outcomes: ['b Stopped'],
      pending: 0,
      bytes: 0,
    });
  });

  it('holds requests overwritten by older-term entries until their own term has passed', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [a, b] = createProposals(outcomes, 'a', 'b') as [Proposal, Proposal];
    for (const proposal of [a, b]) pending.add(proposal);
    pending.markAppended(pending.takeBatch(3, BYTES), 5, 3);
    // The term 4 leader had term 2 entries at these indexes.
    expect([pending.take(5, 2), pending.take(6, 2), pending.take(7, 2)]).toEqual([undefined, undefined, undefined]);
    expect(pending.hasWaiting).toBe(false);
    expect(pending.take(8, 4)).toBeUndefined();
    expect(pending.takeBatch(4, BYTES)).toEqual([a, b]);
  });

  it('does not repropose an overwritten request that is already complete, bound to a term, or a membership change', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [late, bound, change, plain] = createProposals(outcomes, 'late', 'bound', 'change', 'plain') as [
      Proposal,
      Proposal,
      Proposal,
      Proposal,
    ];
    const batch = [
      { ...late, done: undefined },
      { ...bound, boundTerm: 1 },
      { ...change, change: { id: 1n, remove: 2n } },
      plain,
    ];
    for (const proposal of batch) pending.add(proposal);
    pending.markAppended(pending.takeBatch(1, BYTES), 1, 1);
    pending.take(1, 2);
    expect(outcomes).toEqual(['bound LeaderChanged', 'change LeaderChanged']);
    expect(pending.takeBatch(2, BYTES)).toEqual([plain]);
    expect({ pending: pending.count, bytes: pending.bytes }).toEqual({ pending: 1, bytes: 10 });
  });

  it('times out requests that a snapshot may include, and keeps later requests', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [a, b, c] = createProposals(outcomes, 'a', 'b', 'c') as [Proposal, Proposal, Proposal];
    for (const proposal of [a, b, c]) pending.add(proposal);
    pending.markAppended([a], 5, 2);
    pending.markAppended([b], 9, 3);
    pending.markAppended([c], 20, 4);
    pending.abandonUpToTerm(3);
    expect(outcomes).toEqual(['a Timeout', 'b Timeout']);
    expect(pending.take(20, 4)).toBe(c);
    expect(pending.count).toBe(0);
  });

  it('fails a queued request that is bound to another term, and proposes the rest', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [here, elsewhere, free] = createProposals(outcomes, 'here', 'elsewhere', 'free') as [
      Proposal,
      Proposal,
      Proposal,
    ];
    const own = { ...here, boundTerm: 4 };
    for (const proposal of [own, { ...elsewhere, boundTerm: 3 }, free]) pending.add(proposal);
    expect(pending.takeBatch(4, BYTES)).toEqual([own, free]);
    expect(outcomes).toEqual(['elsewhere LeaderChanged']);
  });

  it('enforces deadlines regardless of the order in which requests are requeued', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [early, late] = createProposals(outcomes, 'early', 'late') as [Proposal, Proposal];
    pending.requeue([]);
    pending.admit(early);
    pending.add({ ...late, deadlineTick: 9 });
    pending.markAppended(pending.takeBatch(1, BYTES), 1, 1);
    // This request had been forwarded to a previous leader, which lost it.
    pending.requeue([early]);
    pending.markAppended(pending.takeBatch(1, BYTES), 2, 1);
    pending.expire(5);
    expect(outcomes).toEqual(['early Timeout']);
    pending.expire(9);
    expect(outcomes).toEqual(['early Timeout', 'late Timeout']);
  });

  it('enforces deadlines for requeued requests that are still waiting', () => {
    const outcomes: string[] = [];
    const pending = new Proposals(NODE_LIMITS);
    const [early, late] = createProposals(outcomes, 'early', 'late') as [Proposal, Proposal];
    for (const proposal of [early, late]) pending.admit(proposal);
    // Two forwarded batches are requeued, oldest first.
    pending.requeue([early]);
    pending.requeue([{ ...late, deadlineTick: 9 }]);
    pending.expire(5);
    expect(outcomes).toEqual(['early Timeout']);
    expect(pending.count).toBe(1);
  });
});
