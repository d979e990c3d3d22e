/**
 * Manages a cluster of real processes on loopback: starts it, finds the leader, replaces members, and cleans up
 * afterward. With `links`, all peer traffic goes through test-controlled proxies.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { Member as ListedMember } from '../../../core/wire/messages.ts';
import { AdminClient } from './admin.ts';
import { atExit } from './at-exit.ts';
import { Links } from './links.ts';
import { allocateMemberConfig, type ClusterKind, Member, type MemberConfig } from './processes.ts';

const LEADER_TIMEOUT_MS = 30_000;
const CHANGE_TIMEOUT_MS = 60_000;
/** Kept short because the member may be paused. */
const STATUS_TIMEOUT_MS = 500;

export interface ClusterOptions {
  kind: ClusterKind;
  size: number;
  /** Flags passed to every member. */
  flags?: readonly string[];
  /** Puts a proxy in front of the peer port of each member. */
  proxyPeers?: boolean;
  /** Overrides the first member's data directory, which defaults to a subdirectory of the cluster's directory. */
  firstDataDir?: string;
  /** See {@link Launch.main}. */
  main?: string;
}

export class Cluster {
  readonly kind: ClusterKind;
  readonly directory: string;
  readonly links: Links | undefined;
  readonly members: Member[] = [];
  /** The auth token to use if authentication is enabled. Set it before the first call. */
  token: string | undefined;
  readonly #flags: readonly string[];
  readonly #adminClients = new Map<string, AdminClient>();
  #nextMemberIndex = 0;
  readonly #unregisterCleanup: () => void;

  private constructor(options: ClusterOptions, dir: string) {
    this.kind = options.kind;
    this.directory = dir;
    this.#flags = options.flags ?? [];
    this.#unregisterCleanup = atExit(() => rmSync(dir, { recursive: true, force: true }));
    this.links = options.proxyPeers ? new Links(() => this.#collectPids()) : undefined;
  }

  /** Starts a cluster and waits until every member is healthy. Cleans up if startup fails. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options, await mkdtemp(join(tmpdir(), `roster-cluster-${options.kind}-`)));
    try {
      const places: MemberConfig[] = [];
      for (let i = 0; i < options.size; i++)
        places.push(await cluster.allocateMember(i === 0 ? options.firstDataDir : undefined));
      const initial = places.map(({ name, advertisedPeerPort }) => `${name}=http://127.0.0.1:${advertisedPeerPort}`);
      const flags = [...cluster.#flags, '--initial-cluster', initial.join(','), '--initial-cluster-state', 'new'];
      const launch = options.main === undefined ? { flags } : { flags, main: options.main };
      cluster.members.push(...places.map((place) => new Member(place, launch)));
      for (const member of cluster.members) member.start();
      await Promise.all(cluster.members.map((member) => member.waitUntilHealthy()));
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  /** Allocates ports and a directory for a new member, and adds its proxy if the cluster uses proxies. */
  async allocateMember(dataDir?: string): Promise<MemberConfig> {
    const name = `m${this.#nextMemberIndex++}`;
    const place = await allocateMemberConfig(this.kind, name, this.directory, dataDir);
    const advertisedPeerPort = (await this.links?.add(name, place.peerPort)) ?? place.peerPort;
    return { ...place, advertisedPeerPort };
  }

  get endpoints(): string[] {
    return this.members.map((member) => member.endpoint);
  }

  admin(member: Member): AdminClient {
    const admin = this.#adminClients.get(member.name) ?? new AdminClient(member.endpoint, this.token);
    this.#adminClients.set(member.name, admin);
    return admin;
  }

  /** Returns the member that reports itself as leader in the highest term, if any. */
  async findLeader(): Promise<Member | undefined> {
    const candidates = this.members.filter((member) => member.running && !member.paused);
    const statuses = await Promise.all(
      candidates.map(async (member) => ({
        member,
        status: await this.admin(member)
          .status(STATUS_TIMEOUT_MS)
          .catch(() => undefined),
      })),
    );
    let best: { member: Member; term: number } | undefined;
    for (const { member, status } of statuses) {
      if (status === undefined || status.leader === 0n || status.leader !== status.header!.member_id) continue;
      const term = Number(status.raftTerm);
      if (best === undefined || term > best.term) best = { member, term };
    }
    return best?.member;
  }

  /** Waits until there is a leader. */
  async leader(timeoutMs = LEADER_TIMEOUT_MS): Promise<Member> {
    const deadline = Date.now() + timeoutMs;
    for (;;) {
      const leader = await this.findLeader();
      if (leader !== undefined) return leader;
      if (Date.now() > deadline) throw new Error(`no leader within ${timeoutMs} ms:\n${this.tailLogs()}`);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  /** Adds and starts a new, empty member. Resolves once it is a healthy voter. */
  async addMember(asLearner: boolean, main?: string): Promise<Member> {
    const place = await this.allocateMember();
    const peerUrl = `http://127.0.0.1:${place.advertisedPeerPort}`;
    await this.#changeMembership(
      peerUrl,
      (listed) => listed !== undefined,
      (admin) => admin.memberAdd(peerUrl, asLearner),
    );
    const initial = this.members.map((member) => `${member.name}=${member.peerUrl}`).concat(`${place.name}=${peerUrl}`);
    const flags = [...this.#flags, '--initial-cluster', initial.join(','), '--initial-cluster-state', 'existing'];
    const member = new Member(place, { flags });
    member.main = main;
    this.members.push(member);
    member.start();
    if (asLearner) {
      const promote = (admin: AdminClient, id: bigint) => admin.memberPromote(id);
      await this.#changeMembership(peerUrl, (listed) => listed?.isLearner === false, promote);
    }
    await member.waitUntilHealthy();
    return member;
  }

  /** Removes a member from the cluster, kills its process and deletes its data. */
  async removeMember(member: Member): Promise<void> {
    const remove = (admin: AdminClient, id: bigint) => admin.memberRemove(id);
    await this.#changeMembership(member.peerUrl, (listed) => listed === undefined, remove, member);
    this.members.splice(this.members.indexOf(member), 1);
    await member.kill();
    this.links?.remove(member.name);
    this.#adminClients.get(member.name)?.close();
    this.#adminClients.delete(member.name);
    await rm(member.config.dataDir, { recursive: true, force: true });
  }

  /** Returns the last lines of every member's log, for use in error messages. */
  tailLogs(lines = 15): string {
    return this.members.map((member) => `--- ${member.name} (pid ${member.pid})\n${member.tailLog(lines)}`).join('\n');
  }

  /**
   * Kills all members and removes their directories. If `CLUSTER_LOGS` is set, the logs are first copied to that
   * directory.
   */
  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    this.links?.close();
    for (const admin of this.#adminClients.values()) admin.close();
    const logs = process.env.CLUSTER_LOGS;
    if (logs !== undefined && logs !== '') await this.#saveLogs(join(logs, basename(this.directory)));
    await rm(this.directory, { recursive: true, force: true });
    this.#unregisterCleanup();
  }

  async #saveLogs(dir: string): Promise<void> {
    mkdirSync(dir, { recursive: true });
    for (const { name, config } of this.members) await cp(config.logFile, join(dir, `${name}.log`), { force: true });
  }

  /**
   * Retries a membership change against each member in turn until the member list reflects it. Right after a fault, the
   * request may fail, or succeed without a response.
   */
  async #changeMembership(
    peerUrl: string,
    done: (listed: ListedMember | undefined) => boolean,
    change: (admin: AdminClient, id: bigint) => Promise<unknown>,
    except?: Member,
  ): Promise<void> {
    const deadline = Date.now() + CHANGE_TIMEOUT_MS;
    for (let attempt = 0; ; attempt++) {
      const available = this.members.filter((member) => member !== except && member.running);
      const admin = this.admin(available[attempt % available.length]!);
      try {
        const listed = (await admin.memberList()).find(({ peerURLs }) => peerURLs.includes(peerUrl));
        if (done(listed)) return;
        await change(admin, listed?.ID ?? 0n);
      } catch (error) {
        if (Date.now() > deadline) throw new Error(`${error}\n${this.tailLogs()}`, { cause: error });
        await new Promise((resolve) => setTimeout(resolve, 100));
      }
    }
  }

  #collectPids(): Map<string, number> {
    return new Map(this.members.flatMap((member) => (member.pid === undefined ? [] : [[member.name, member.pid]])));
  }
}
