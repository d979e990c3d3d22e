/** Three members' usage reports in virtual time, applied to one real state machine. */
import { describe, expect, it } from 'vitest';
import { RETENTION_MS } from '../../../../core/auth/credential-rules.ts';
import type { ProposedRequest } from '../../../../core/machine/machine.ts';
import {
  COLLECTION_DELAY_MS,
  CredentialUsage,
  type CredentialUsageOptions,
} from '../../../../server/api/security/credential-usage.ts';
import { REJECTED_HOSTS_MAX, REJECTION_TTL_MS, RejectedHosts } from '../../../../server/api/security/rejected-hosts.ts';
import { CredentialHarness, MEMBER_IDS, toHash } from '../../../core/apply/credential-harness.ts';

const HOUR_MS = 3_600_000;

class Cluster extends CredentialHarness {
  hasQuorum = true;
  term = 1;
  writes = 0;
  /** How far the leader's wall clock is ahead of the others. */
  skewMs = 0;
  readonly down = new Set<number>();
  #elapsedMs = 0;
  readonly members = MEMBER_IDS.map((id, i) => {
    const readSkew = () => (i === 0 ? this.skewMs : 0);
    const node = {
      status: () => ({ id, term: this.term, isLeader: i === 0 }),
      propose: (request: ProposedRequest, done: () => void) => {
        this.writes++;
        this.apply({ ...request, time_ms: this.timeMs + this.skewMs });
        done();
      },
    };
    return new CredentialUsage({
      node: Object.defineProperty(node, 'hasLiveLeader', {
        get: () => this.hasQuorum,
      }) as unknown as CredentialUsageOptions['node'],
      machine: this.machine,
      clock: { nowMs: () => this.#elapsedMs },
      wallClock: { nowMs: () => this.timeMs + readSkew() },
    });
  });

  constructor() {
    super();
    this.prepare();
    this.createJoinToken('join');
    this.enroll('join', 'web', 'old');
  }

  /** `active` hosts use the last member throughout. */
  advance(ms: number, ...active: string[]): void {
    for (let left = ms; left > 0; left -= 2000) {
      this.#elapsedMs += 2000;
      this.timeMs += 2000;
      for (const label of active) this.members[2]!.recordUse(toHash(label));
      for (const [i, member] of this.members.entries()) if (!this.down.has(i)) member.tick();
    }
  }

  /** Retries every 2 seconds, and returns how many seconds it took to get the name. */
  reinstall(secondsMax: number, ...active: string[]): number {
    for (let seconds = 0; seconds <= secondsMax; seconds += 2) {
      if (this.enroll('join', 'web', 'new') === 'ok') return seconds;
      this.advance(2000, ...active);
    }
    return Number.POSITIVE_INFINITY;
  }
}

describe('a reinstalled host', () => {
  it.each([
    [0, 60],
    [40, 20],
    [600, 2],
  ])('whose predecessor has been silent for %i s gets the name after %i s', (silentSeconds, expected) => {
    const cluster = new Cluster();
    cluster.advance(120_000, 'old');
    cluster.advance(silentSeconds * 1000);
    expect(cluster.reinstall(300)).toBe(expected);
    expect([cluster.verify('old'), cluster.verify('new')]).toEqual(['TokenUnknown', 'ok']);
  });

  it('never gets the name of a host that only one member sees, whatever the clocks say', () => {
    const cluster = new Cluster();
    cluster.advance(120_000, 'old');
    cluster.skewMs = 24 * HOUR_MS;
    expect(cluster.reinstall(600, 'old')).toBe(Number.POSITIVE_INFINITY);
  });

  it('waits a full minute if a member cannot say whether it saw the host', () => {
    const cluster = new Cluster();
    cluster.advance(120_000);
    cluster.down.add(2);
    expect(cluster.reinstall(300)).toBe(68);
  });

  it.each<[string, (cluster: Cluster) => void]>([
    ['a loss of quorum', (cluster) => Object.assign(cluster, { hasQuorum: false })],
    ['a leader change', (cluster) => cluster.term++],
    ['a freeze of all members', (cluster) => MEMBER_IDS.map((_, i) => cluster.down.add(i))],
  ])('starts waiting again after %s', (_name, disturb) => {
    const cluster = new Cluster();
    expect(cluster.reinstall(48)).toBe(Number.POSITIVE_INFINITY);
    disturb(cluster);
    cluster.advance(8000);
    cluster.hasQuorum = true;
    cluster.down.clear();
    expect(cluster.reinstall(300)).toBeGreaterThanOrEqual(54);
  });
});

it('a busy fleet causes a few writes per hour', () => {
  const cluster = new Cluster();
  const labels = Array.from({ length: 30 }, (_, i) => `host-${i}`);
  for (const label of labels) {
    cluster.enroll('join', label, label);
    cluster.timeMs += 100_000;
  }
  cluster.advance(2 * HOUR_MS, ...labels);
  expect(cluster.writes).toBeLessThanOrEqual(24);
  for (const label of labels) {
    expect(cluster.timeMs - cluster.machine.auth.credentials.get(toHash(label))!.used_ms).toBeLessThan(1.1 * HOUR_MS);
  }
});

it("collects an unused host, but not a running one, even if the leader's clock jumps ahead", () => {
  const cluster = new Cluster();
  cluster.enroll('join', 'running', 'running');
  cluster.skewMs = RETENTION_MS + HOUR_MS;
  cluster.advance(COLLECTION_DELAY_MS - HOUR_MS / 2, 'running');
  expect(cluster.verify('old')).toBe('ok');
  cluster.advance(HOUR_MS, 'running');
  expect([cluster.verify('old'), cluster.verify('running')]).toEqual(['TokenUnknown', 'ok']);
});

it('keeps only the most recently rejected hosts', () => {
  const hosts = new RejectedHosts();
  for (let i = 0; i <= REJECTED_HOSTS_MAX; i++) hosts.add({ name: `${i}`, remote: '', reason: '', time_ms: i });
  expect(hosts.list(0)).toHaveLength(REJECTED_HOSTS_MAX);
  expect(hosts.list(REJECTION_TTL_MS + REJECTED_HOSTS_MAX - 1)).toMatchObject([{ name: `${REJECTED_HOSTS_MAX}` }]);
});
