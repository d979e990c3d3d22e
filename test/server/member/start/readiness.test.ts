import pino from 'pino';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type RosterError, rosterError } from '../../../../core/errors.ts';
import { createConfState } from '../../../../core/raft/conf-change.ts';
import { type ReadinessOptions, waitUntilReady } from '../../../../server/member/start/readiness.ts';

const NEVER_ABORTED = new AbortController().signal;
const LEADER_WAIT_MS = 10;

function createFixture(state: { leader?: bigint; appliedIndex?: number; voters?: bigint[]; version?: string }) {
  const lines: string[] = [];
  const reads: ((error?: RosterError) => void)[] = [];
  const baseStatus = { id: 1n, isLeader: false, isLearner: false, term: 1, commitIndex: 5 };
  const membership = { clusterVersion: state.version ?? '3.7.0' };
  let published = 0;
  let joined = false;
  const options = {
    node: {
      linearizableRead: (done: (error?: RosterError) => void) => void reads.push(done),
      status: () => ({ ...baseStatus, leader: state.leader ?? 0n, appliedIndex: state.appliedIndex ?? 5 }),
    },
    machine: { confState: createConfState(state.voters ?? [1n, 2n, 3n]), membership } as ReadinessOptions['machine'],
    log: pino({}, { write: (line: string) => void lines.push(line) }),
    patienceMs: LEADER_WAIT_MS,
    publish: async () => {
      published++;
    },
    reachable: () => ['m2'],
    onJoined: () => {
      joined = true;
    },
    onProgress: () => {},
  };
  return { options, reads, membership, published: () => published, joined: () => joined, log: () => lines.join('') };
}

const delay = (ms = 50) => new Promise((resolve) => setTimeout(resolve, ms));

describe('waitUntilReady()', () => {
  it('waits until the member has caught up and published its attributes, and the cluster version is decided', async () => {
    const { options, reads, membership, published, joined } = createFixture({ leader: 2n, version: '' });
    let ready = false;
    const waiting = waitUntilReady(options, NEVER_ABORTED).then(() => {
      ready = true;
    });
    await expect.poll(() => reads.length).toBe(1);
    reads.shift()!(rosterError('Timeout'));
    await expect.poll(() => reads.length).toBe(1);
    expect(published()).toBe(0);
    reads.shift()!();
    await expect.poll(published).toBe(1);
    await delay();
    expect(ready).toBe(false);
    (membership as { clusterVersion: string }).clusterVersion = '3.7.0';
    expect(joined()).toBe(false);
    await waiting;
    expect(joined()).toBe(true);
  });

  it('stops waiting and logs a message after a long time without a leader', async () => {
    const { options, reads, published, joined, log } = createFixture({});
    const stop = new AbortController();
    // The member keeps trying to join in the background.
    onTestFinished(() => stop.abort());
    await waitUntilReady(options, stop.signal);
    expect(reads, 'a request that waits would hold up a stop').toEqual([]);
    expect({ published: published(), joined: joined() }).toEqual({ published: 0, joined: false });
    expect(log()).toContain('no leader: serving clients anyway');
    expect(log()).toContain('"reachable":["m2"]');
  });

  it.each([
    ['it is catching up with the leader', { leader: 2n }, 'catching up'],
    ['its own log has not been applied yet', { appliedIndex: 4 }, 'catching up'],
    ['it has no cluster state yet', { voters: [] }, 'waiting for the leader to send the cluster state'],
  ])('keeps waiting while %s', async (_what, state, message) => {
    const { options, log } = createFixture(state);
    const stop = new AbortController();
    let ready = false;
    const waiting = waitUntilReady(options, stop.signal).then(() => {
      ready = true;
    });
    await expect.poll(log).toContain(message);
    await delay(10 * LEADER_WAIT_MS);
    expect(ready).toBe(false);
    stop.abort();
    await waiting;
  });
});
