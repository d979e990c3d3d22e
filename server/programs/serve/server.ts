/**
 * A running member. Startup order: peers, node, clients. Shutdown order: transfer leadership, drain clients, then stop
 * the node, peers, and storage.
 */

import type { Node } from '../../../core/node/node.ts';
import { NO_NODE } from '../../../core/raft/config.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { ClientListeners } from '../../api/listeners/client-listeners.ts';
import { unhealthyReason } from '../../api/monitoring/probes.ts';
import type { Schemas } from '../../api/schemas/schemas.ts';
import { readAuthToken, weakSecret } from '../../api/security/auth-token.ts';
import { firstAccess, warnOfIgnoredPassword } from '../../api/security/first-access.ts';
import { commitRootPassword } from '../../api/security/root-password-reset.ts';
import { Security } from '../../api/security/security.ts';
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { ETCD_VERSION, ROSTER_VERSION, versions } from '../../config/version.ts';
import { ownStatus } from '../../console/cluster.ts';
import { LeaderChanges, roleText } from '../../member/measurements/leader-changes.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import { Outgoing } from '../../member/peer/outgoing.ts';
import { Peers } from '../../member/peer/peers.ts';
import { certificateLives, type TlsSide } from '../../member/problems/certificates.ts';
import type { Problem } from '../../member/problems/problem.ts';
import { keepLogging, problemsOf } from '../../member/problems/sources.ts';
import { hastenElection } from '../../member/start/election-advance.ts';
import { promoteSelf } from '../../member/start/promotion.ts';
import { publish } from '../../member/start/publication.ts';
import { whenReady } from '../../member/start/readiness.ts';
import { refuseDirectoryOfOther } from '../../member/start/rejoin.ts';
import {
  folderWarnings,
  historyWarnings,
  openWarnings,
  peerWarnings,
  warnOfOtherPeerUrls,
  wildcardWarnings,
} from '../../member/start/start-warnings.ts';
import type { Storage } from '../../member/start/storage.ts';
import { keepClusterVersion } from '../../member/upkeep/cluster-version.ts';
import { type CorruptionWorld, checkBeforeStart, hashOf, keepComparing } from '../../member/upkeep/corruption-check.ts';
import { TurnScheduler } from '../../member/upkeep/turn-scheduler.ts';
import type { MemberTls } from '../../transport/tls/member-tls.ts';
import { createClientApi } from './client-api.ts';
import { Ending, type EndReason } from './ending.ts';
import { createRaftNode } from './raft-node.ts';
import { createRpcs } from './rpcs.ts';
import type { RunningServer, ServeOptions } from './running-server.ts';
import { Upkeep } from './upkeep.ts';

export interface ServerParts {
  readonly flags: ServeFlags;
  readonly tls: MemberTls;
  readonly log: Logger;
  readonly storage: Storage;
  readonly measurements: Measurements;
  readonly options: ServeOptions;
}

export class Server implements RunningServer {
  readonly joined: Promise<void>;
  readonly #options: ServeOptions;
  readonly #flags: ServeFlags;
  readonly #tls: MemberTls;
  readonly #log: Logger;
  readonly #storage: Storage;
  readonly #measurements: Measurements;
  readonly #ending: Ending;
  readonly #node: Node;
  readonly #peers: Peers;
  readonly #leaders = new LeaderChanges();
  readonly #security: Security;
  readonly #schemas: Schemas;
  readonly #upkeep: Upkeep;
  readonly #listeners: ClientListeners;
  readonly #comparison: CorruptionWorld;
  /** These warnings were already logged when the directories were opened. */
  readonly #folderWarnings: readonly string[];
  readonly #weakSecret: string | undefined;
  #join!: () => void;
  /** The applied index at the last call to {@link isAlive}. */
  #seenIndex = -1;
  #ticker: NodeJS.Timeout | undefined;
  #stopping: Promise<void> | undefined;

  constructor({ flags, tls, log, storage, measurements, options }: ServerParts) {
    this.#options = options;
    this.#flags = flags;
    this.#tls = tls;
    this.#log = log;
    this.#storage = storage;
    this.#measurements = measurements;
    this.#ending = new Ending(flags, storage, log);
    this.joined = new Promise((resolve) => {
      this.#join = resolve;
    });
    const { machine, identity } = storage;
    const authToken = readAuthToken(flags['auth-token']);
    this.#folderWarnings = folderWarnings(flags);
    this.#weakSecret = authToken === 'simple' ? undefined : weakSecret(authToken);
    const ending = this.#ending;
    const outgoing = new Outgoing();
    const { schedule, withTurn } = new TurnScheduler();
    // Create the node first: it throws if the log and the state do not match, and nothing else needs closing yet.
    const node = createRaftNode({
      flags,
      storage,
      measurements,
      transport: outgoing,
      schedule,
      onFatal: (error, contradiction) => ending.fail(error, contradiction),
      onRemoved: () => ending.removed(),
      onLeader: (leader, term) => this.#led(leader, term),
    });
    this.#node = node;
    machine.onWork = () => node.requestWork();
    machine.onCompaction = (underWay) => measurements.compacting(underWay);
    machine.onLeaseGranted = (ttlSeconds) => measurements.leaseTtl.observe(ttlSeconds);
    this.#security = new Security({
      node,
      machine,
      authToken,
      tokenTtlSeconds: flags['auth-token-ttl'],
      bcryptCost: flags['bcrypt-cost'],
      onTokenLimit: (user) =>
        log.warn({ user }, 'token limit reached, so each login evicts a token; use more users or client certificates'),
      onLoginFailed: (user, remote) => {
        log.warn({ user, remote }, 'authentication failed');
        options.audit?.add({ user, remote, error: 'the login failed' });
      },
    });
    this.#upkeep = new Upkeep({ flags, storage, node, log });
    const rpcs = createRpcs({
      flags,
      log,
      storage,
      node,
      security: this.#security,
      quota: this.#upkeep.quota,
      audit: options.audit,
      measurements,
      stopping: ending.signal,
    });
    this.#schemas = rpcs.context.schemas;
    const peers = new Peers({
      flags,
      tls: tls.peer,
      identity,
      machine,
      node,
      log,
      aroundFrame: withTurn,
      onRemoved: () => ending.removed(),
      onForeign: () => ending.foreign(),
      members: () => machine.membership.members,
      version: () => versions(machine.membership.clusterVersion, machine.agreedRelease),
      health: () => unhealthyReason({ node, machine }, false),
      hashKv: (revision) => hashOf(machine, revision),
      status: () => ownStatus(rpcs.context, rpcs.traffic),
    });
    this.#peers = peers;
    outgoing.transport = peers;
    this.#comparison = {
      selfId: identity.memberId,
      node,
      machine,
      askHash: (url, revision, timeoutMs) => peers.hash(url, revision, timeoutMs),
      log,
    };
    this.#listeners = createClientApi({
      flags,
      tls: tls.client,
      log,
      space: storage.space,
      rpcs,
      peers,
      leaders: this.#leaders,
      measurements,
      problems: this.#problems,
      certificates: () => this.#tlsSides.flatMap(certificateLives),
    });
  }

  get #tlsSides(): readonly TlsSide[] {
    return [
      { side: 'client', tls: this.#tls.client },
      { side: 'peer', tls: this.#tls.peer },
    ];
  }

  readonly #problems = (): readonly Problem[] =>
    problemsOf({
      tls: this.#tlsSides,
      isDiskFull: () => this.#upkeep.quota.isDiskFull,
      members: () => this.#storage.machine.membership.members,
      urlOf: (id) => this.#peers.urlOf(id),
      isAuditFailing: () => this.#options.audit?.isFailing === true,
      settings: () => [...this.#folderWarnings, ...this.#flagWarnings, ...this.#accessWarnings],
    });

  get #flagWarnings(): readonly string[] {
    const secret = this.#weakSecret === undefined ? [] : [this.#weakSecret];
    return [...secret, ...wildcardWarnings(this.#flags, this.#storage.isNew)];
  }

  get #accessWarnings(): readonly string[] {
    if (this.#storage.machine.auth.enabled) return peerWarnings(this.#flags);
    return this.#options.access?.openOnPurpose === true ? [] : openWarnings(this.#flags);
  }

  get clientUrls(): readonly string[] {
    return this.#listeners.urls;
  }

  get ended(): Promise<EndReason> {
    return this.#ending.reason;
  }

  async start(signal: AbortSignal): Promise<void> {
    refuseDirectoryOfOther(this.#storage, this.#flags);
    warnOfOtherPeerUrls(this.#storage, this.#flags, this.#log);
    await this.#peers.listen();
    if (this.#flags['experimental-initial-corrupt-check']) await checkBeforeStart(this.#comparison);
    this.#run();
    await this.#listeners.listenForMonitoring();
    for (const warning of this.#flagWarnings) this.#log.warn(warning);
    if (this.#options.expectsRetention) for (const warning of historyWarnings(this.#flags)) this.#log.warn(warning);
    const end = AbortSignal.any([signal, this.#ending.signal]);
    await this.#ready(end);
    if (this.#ending.failure !== undefined) throw this.#ending.failure;
    if (end.aborted) return;
    await this.#listeners.listen();
    this.#announce();
    for (const warning of this.#accessWarnings) this.#log.warn(warning);
    // Promote last, because a voter that then failed to start could cost the cluster its quorum.
    if (this.#flags['auto-promote']) void this.#promote(end);
  }

  isAlive(): boolean {
    const { appliedIndex, commitIndex } = this.#node.status();
    // Installing a snapshot replaces the whole state, which can take a long time.
    const waits =
      appliedIndex < commitIndex && this.#node.snapshotCounts.installing === 0 && !this.#storage.space.isFull;
    const moves = appliedIndex !== this.#seenIndex;
    this.#seenIndex = appliedIndex;
    return this.#ending.failure === undefined && (moves || !waits);
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#ending.stop();
    this.#upkeep.stop();
    this.#measurements.close();
    // Transfer leadership first, while everything is still running, so that the other members avoid an election.
    await new Promise<void>((resolve) => {
      this.#node.transferToSuccessor((error) => {
        if (error !== undefined)
          this.#log.warn({ error }, 'leadership transfer failed; the remaining members will elect a leader');
        resolve();
      });
    });
    await this.#listeners.close();
    await Promise.all([this.#security.close(), this.#schemas.close()]);
    this.#storage.stopWaitingForRoom();
    await new Promise<void>((resolve) => {
      this.#node.stop((error) => {
        if (error !== undefined) this.#log.error({ error }, 'the write-ahead log did not close cleanly');
        resolve();
      });
    });
    clearInterval(this.#ticker);
    await this.#peers.close();
    this.#tls.close();
    await this.#storage.close();
    this.#log.info('stopped');
  }

  /** Starts the node and all background tasks. */
  #run(): void {
    const node = this.#node;
    const { machine, identity } = this.#storage;
    const over = this.#ending.signal;
    const { 'heartbeat-interval': heartbeatMs, 'corrupt-check-time': compareMs } = this.#flags;
    this.#measurements.start();
    node.start();
    this.#ticker = setInterval(() => {
      this.#measurements.ticked(heartbeatMs, node.status().isLeader);
      // Without quorum, waiting for pending requests would only prolong a full-cluster restart.
      if (this.#stopping !== undefined && !this.#mayHaveQuorum()) node.abandonRequests();
      node.tick();
      machine.hub.tick();
    }, heartbeatMs);
    this.#security.start();
    this.#upkeep.start();
    keepLogging(this.#problems, this.#log, over);
    void hastenElection(this.#flags, node, () => this.#reachable().length > 0, over);
    void keepClusterVersion(
      {
        node,
        selfId: identity.memberId,
        own: { etcdserver: ETCD_VERSION, release: ROSTER_VERSION },
        membership: () => machine.membership,
        agreedRelease: () => machine.agreedRelease,
        askVersion: (url, timeoutMs) => this.#peers.version(url, timeoutMs),
      },
      over,
    );
    if (compareMs > 0) void keepComparing(this.#comparison, compareMs, over);
  }

  /** Resolves when clients may be served, or when `signal` is aborted. */
  async #ready(end: AbortSignal): Promise<void> {
    const { machine } = this.#storage;
    const node = this.#node;
    const password = this.#options.access?.rootPassword;
    // A joining member knows of no voters yet, regardless of its flags.
    const founds = this.#flags['initial-cluster-state'] === 'new' && machine.confState.voters.length > 0;
    const access = { machine, node, passwords: this.#security.passwords, log: this.#log };
    const protect = await firstAccess(password, founds, access);
    await whenReady(
      {
        node,
        machine,
        log: this.#log,
        // No client may connect before the root password is set.
        patienceMs: protect === undefined ? 5000 + 2 * this.#flags['election-timeout'] : Number.POSITIVE_INFINITY,
        publish: async () => {
          await this.#publish();
          await protect?.(this.#ending.signal);
          await this.#commitRootPassword();
        },
        onJoined: () => {
          if (password !== undefined) warnOfIgnoredPassword(access);
          this.#join();
        },
        onProgress: (status) => this.#options.onProgress?.(status),
        reachable: () => this.#reachable().map(({ name }) => name),
      },
      end,
    );
  }

  #commitRootPassword(): Promise<void> {
    const log = this.#log;
    const onReset = () => this.#options.audit?.add({ rpc: 'roster recover --reset-root-password' });
    return commitRootPassword(
      { dataDir: this.#flags['data-dir'], auth: this.#storage.machine.auth, node: this.#node, log, onReset },
      this.#ending.signal,
    ).catch((error: unknown) => log.error({ error }, 'cannot complete the root password reset'));
  }

  async #promote(end: AbortSignal): Promise<void> {
    const { machine, identity } = this.#storage;
    await this.joined;
    await promoteSelf(identity.memberId, { node: this.#node, machine, log: this.#log }, end);
  }

  #publish(): Promise<void> {
    const { machine, identity } = this.#storage;
    const { name, 'advertise-client-urls': clientURLs } = this.#flags;
    return publish(
      { ID: identity.memberId, name, clientURLs: [...clientURLs] },
      {
        node: this.#node,
        membership: () => machine.membership,
        onRetry: (error) => this.#log.warn({ error }, "cannot publish this member's name to the cluster; retrying"),
      },
      this.#ending.signal,
    );
  }

  /** Called when the known leader changes. `leader` is 0n if there is none. */
  #led(leader: bigint, term: number): void {
    const { machine, identity } = this.#storage;
    this.#leaders.known(leader);
    const fields = { leader: leader.toString(16), term };
    if (leader === 0n) this.#log.warn(fields, 'lost leader');
    else if (leader === identity.memberId) this.#log.info(fields, 'elected leader');
    else this.#log.info(fields, 'following leader');
    this.#options.onStatus?.(roleText(identity.memberId, leader, machine.membership.members));
  }

  #announce(): void {
    const { identity, machine } = this.#storage;
    this.#log.info(
      {
        version: ROSTER_VERSION,
        name: this.#flags.name,
        'member-id': identity.memberId.toString(16),
        'cluster-id': identity.clusterId.toString(16),
        'data-dir': this.#flags['data-dir'],
        'client-urls': this.clientUrls,
        'peer-urls': this.#peers.urls,
        revision: machine.store.revision,
      },
      'serving clients',
    );
  }

  #mayHaveQuorum(): boolean {
    if (this.#node.status().leader !== NO_NODE) return true;
    const { machine, identity } = this.#storage;
    const voters = machine.membership.members.filter(({ isLearner }) => !isLearner);
    return 2 * voters.filter(({ ID }) => ID === identity.memberId || this.#peers.reaches(ID)).length > voters.length;
  }

  /** Returns the peers that this member is connected to. */
  #reachable(): Member[] {
    return this.#storage.machine.membership.members.filter(({ ID }) => this.#peers.reaches(ID));
  }
}
