import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { type Client, connect, type KeptLease, type RosterClient, RosterError } from '../../client/index.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { type FaultProxy, type FaultProxyGroup, startFaultProxies } from '../support/fault-proxy.ts';
import type { Cluster } from '../support/stores.ts';

type Member = Cluster['members'][number];
interface Write {
  readonly revision: number;
  readonly value: string;
}

/** Short enough that the lease may expire while there is no leader. */
const SHORT_TTL_SECONDS = 3;
/** Much longer than any leader election, so the lease must survive. */
const LONG_TTL_SECONDS = 300;
/** Number of writes that must be acknowledged and observed between faults. */
const WRITES_PER_STEP = 10;
/** Delay between writes. It keeps the history short, because every revision is read back at the end. */
const WRITE_DELAY_MS = 50;
/** Short, so that a write that gets no response does not block later writes. */
const WRITE_TIMEOUT_MS = 2_000;
const LONG_TIMEOUTS = { timeoutMs: 60_000, dialTimeoutMs: 60_000 };
const LAST_VALUE = 'last';

const faults: Record<string, (proxy: Pick<FaultProxy, 'answerDelayMs' | 'cut' | 'halfClose'>) => void> = {
  cut: (proxy) => proxy.cut(),
  delayed: (proxy) => {
    proxy.answerDelayMs = proxy.answerDelayMs === 0 ? 50 : 0;
  },
  'half-closed to the client': (proxy) => proxy.halfClose('client'),
  'half-closed to the store': (proxy) => proxy.halfClose('server'),
};

/**
 * A client application that reaches each member through a faulty proxy. It writes a key, watches that key, and keeps
 * leases alive.
 */
class Workload {
  readonly #fault: string;
  readonly #proxies: FaultProxyGroup;
  readonly #client: RosterClient<Client>;
  readonly #observer: RosterClient<Client>;
  readonly #stop = new AbortController();
  #watchTask: Promise<void> | undefined;
  #writeTask: Promise<unknown> | undefined;
  #attempts = 0;
  readonly acknowledgedWrites: Write[] = [];
  readonly seen: Write[] = [];
  readonly problems: string[] = [];
  readonly leases: KeptLease[] = [];

  constructor(fault: string, proxies: FaultProxyGroup, observer: RosterClient<Client>) {
    this.#fault = fault;
    this.#proxies = proxies;
    this.#observer = observer;
    this.#client = connect({ endpoints: proxies.endpoints, ...LONG_TIMEOUTS });
  }

  get #key(): string {
    return `program/${this.#proxies.endpoints[0]}`;
  }

  async start(): Promise<void> {
    for (const ttlSeconds of [SHORT_TTL_SECONDS, LONG_TTL_SECONDS]) {
      const lease = await this.#client.lease(ttlSeconds);
      this.leases.push(lease);
      await this.#observer.put(`lease/${lease.id}`, '', { lease }).catch((error: unknown) => {
        // On a very slow machine, the short lease may already have expired.
        if (!lease.lost.aborted) throw error;
      });
    }
    const changes = this.#client.watch(this.#key);
    await changes.started;
    const collectChanges = async () => {
      for await (const change of changes) {
        if (change.type !== 'put' || change.gap) throw new Error(`unexpected: ${JSON.stringify(change)}`);
        this.seen.push({ revision: change.revision, value: change.value });
        if (change.value === LAST_VALUE) break;
      }
    };
    this.#watchTask = collectChanges();
    // Use two writers so that a fault usually hits an in-flight write.
    this.#writeTask = Promise.all([this.#write(), this.#write()]);
    for (const work of [this.#watchTask, this.#writeTask]) {
      work.catch((error: unknown) => this.problems.push(String(error)));
    }
  }

  async #write(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const value = String(this.#attempts++);
      try {
        const revision = await this.#client.put(this.#key, value, { timeoutMs: WRITE_TIMEOUT_MS });
        this.acknowledgedWrites.push({ revision, value });
      } catch (error) {
        // The write may or may not have been applied.
        if (!(error instanceof RosterError) || error.kind !== 'unreachable') throw error;
      }
      await delay(WRITE_DELAY_MS);
    }
  }

  /** Injects the fault into the connection to `member`, or into all connections. */
  injectFault(member?: number): void {
    faults[this.#fault]!(member === undefined ? this.#proxies : this.#proxies.lines[member]!);
  }

  /** Waits until more writes have been acknowledged and more changes observed. */
  async waitForProgress(): Promise<void> {
    const [confirmed, seen] = [this.acknowledgedWrites.length, this.seen.length];
    const measureProgress = () =>
      this.problems.length > 0 || Math.min(this.acknowledgedWrites.length - confirmed, this.seen.length - seen);
    await expect.poll(measureProgress, { message: this.#fault }).toSatisfy((n) => n === true || n >= WRITES_PER_STEP);
    expect(this.problems).toEqual([]);
  }

  /** Stops writing and compares what the client observed with the store's history. */
  async finish(): Promise<void> {
    this.#stop.abort();
    await this.#writeTask;
    await this.#observer.put(this.#key, LAST_VALUE);
    await this.#watchTask;
    const history = await this.#readHistory();
    expect(this.seen).toEqual(history);
    const revisions = new Map(history.map(({ revision, value }) => [value, revision]));
    // No write was applied twice, and each acknowledged write has the revision that the client reported.
    expect(revisions.size).toBe(history.length);
    expect(this.acknowledgedWrites.filter(({ revision, value }) => revisions.get(value) !== revision)).toEqual([]);
    await this.#checkLeases();
  }

  /** Reads every write to the key up to the last observed one, revision by revision. */
  async #readHistory(): Promise<Write[]> {
    const writes: Write[] = [];
    let revision = this.seen.at(-1)!.revision;
    for (;;) {
      const { kvs } = await this.#observer.etcd.range({ key: this.#key, revision });
      const { mod_revision, value, version } = kvs[0]!;
      writes.unshift({ revision: mod_revision, value: Buffer.from(value).toString() });
      if (version === 1) return writes;
      revision = mod_revision - 1;
    }
  }

  /** Whether the client has detected the loss of the short lease. */
  get hasDetectedLoss(): boolean {
    return this.leases[0]!.lost.aborted;
  }

  async #checkLeases(): Promise<void> {
    for (const { id, lost, ttlSeconds } of this.leases) {
      const exists = (await this.#observer.get(`lease/${id}`)) !== undefined;
      // Order matters: if the store has expired the lease, the client must already have marked it as lost.
      if (!exists) expect({ id, lost: lost.aborted }).toEqual({ id, lost: true });
      if (ttlSeconds === LONG_TTL_SECONDS)
        expect({ exists, lost: lost.aborted }).toEqual({ exists: true, lost: false });
    }
  }

  async close(): Promise<void> {
    this.#client.close();
    await this.#proxies.close();
  }
}

/** Tests the guarantees that clients on faulty connections must uphold when members are killed. */
export function clusterFaultsSuite(getCluster: () => Cluster): void {
  let cluster: Cluster;
  let observer: RosterClient<Client>;
  const workloads: Workload[] = [];
  beforeAll(() => {
    cluster = getCluster();
    observer = connect({
      endpoints: cluster.members.map(({ endpoint }) => endpoint),
      ...LONG_TIMEOUTS,
    });
  });
  afterEach(async () => {
    for (const workload of workloads.splice(0)) await workload.close();
  });
  afterAll(() => observer?.close());

  const isLeader = async ({ endpoint }: Member) => {
    const { leader, header } = await observer.etcd.status(endpoint);
    return leader === header!.member_id;
  };

  /** Returns the members with the leader first. */
  async function listMembersByRole(): Promise<[leader: Member, follower: Member, follower: Member]> {
    for (;;) {
      const roles = await Promise.all(cluster.members.map(isLeader));
      const leader = cluster.members[roles.indexOf(true)];
      const [first, second] = cluster.members.filter((member) => member !== leader);
      if (leader !== undefined) return [leader, first!, second!];
      await delay(WRITE_DELAY_MS);
    }
  }

  /** Starts one workload per fault. Each initially connects to the first of `members`. */
  async function startWorkloads(members: readonly Member[]): Promise<void> {
    for (const fault of Object.keys(faults)) {
      const workload = new Workload(fault, await startFaultProxies(members.map(({ endpoint }) => endpoint)), observer);
      workloads.push(workload);
    }
    await Promise.all(workloads.map((workload) => workload.start()));
  }

  const runOnAll = (step: (workload: Workload) => Promise<void>) => Promise.all(workloads.map(step));

  /**
   * Kills `victims` while their connections are failing, restarts them while all connections are failing, and checks
   * every guarantee.
   */
  async function killAndRestart(
    victims: readonly Member[],
    order: readonly Member[],
    whileDown: () => Promise<unknown>,
  ) {
    await startWorkloads(order);
    await runOnAll((workload) => workload.waitForProgress());
    for (const workload of workloads) for (const victim of victims) workload.injectFault(order.indexOf(victim));
    await Promise.all(victims.map((victim) => victim.kill()));
    try {
      await whileDown();
      for (const workload of workloads) workload.injectFault();
    } finally {
      await Promise.all(victims.map((victim) => victim.start()));
    }
    await runOnAll((workload) => workload.waitForProgress());
    await runOnAll((workload) => workload.finish());
  }

  const waitForAllProgress = () => runOnAll((workload) => workload.waitForProgress());

  it('no change, write or lease is silently lost when the leader that clients are connected to is killed', async () => {
    const [leader, ...followers] = await listMembersByRole();
    await killAndRestart([leader], [leader, ...followers], waitForAllProgress);
  });

  it('no change, write or lease is silently lost when the leader is killed while clients use a follower', async () => {
    const [leader, ...followers] = await listMembersByRole();
    await killAndRestart([leader], [...followers, leader], waitForAllProgress);
  });

  it('no change, write or lease is silently lost when the follower that clients are connected to is killed', async () => {
    const [leader, connected, other] = await listMembersByRole();
    await killAndRestart([connected], [connected, other, leader], waitForAllProgress);
  });

  it('no change, write or lease is silently lost during a leadership transfer', async () => {
    await startWorkloads(await listMembersByRole());
    for (let round = 0; round < 3; round++) {
      await waitForAllProgress();
      const [leader, next] = await listMembersByRole();
      const { header } = await observer.etcd.status(next.endpoint);
      for (const workload of workloads) workload.injectFault();
      const transfer = observer.etcd.call(
        rpcs.moveLeader,
        { targetID: header!.member_id },
        { endpoint: leader.endpoint },
      );
      // On a busy machine, an election may preempt the transfer.
      await transfer.catch(() => {});
    }
    await waitForAllProgress();
    await runOnAll((workload) => workload.finish());
  });

  it('no change, write or lease is silently lost when the cluster loses quorum', async () => {
    const [leader, connected, other] = await listMembersByRole();
    await killAndRestart([leader, connected], [connected, other, leader], async () => {
      // If the surviving member was just elected, it keeps renewing leases until it detects the loss of quorum.
      await expect.poll(() => isLeader(other)).toBe(false);
      await delay(SHORT_TTL_SECONDS * 1_000);
      expect(workloads.map((workload) => workload.hasDetectedLoss)).toEqual(workloads.map(() => true));
    });
  });
}
