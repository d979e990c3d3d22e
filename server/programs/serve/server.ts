/**
 * A running member. Startup order: peers, node, clients. Shutdown order: transfer leadership, drain clients, then stop
 * the node, peers, and storage.
 */

import type { Node } from '../../../core/node/node.ts';
import { NO_NODE } from '../../../core/raft/config.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { ClientListeners } from '../../api/listeners/client-listeners.ts';
import { findUnhealthyReason } from '../../api/monitoring/probes.ts';
import type { SchemaValidator } from '../../api/schemas/schemas.ts';
import { prepareAuthBootstrap, warnOfIgnoredPassword } from '../../api/security/auth-bootstrap.ts';
import { checkSecretStrength, loadAuthTokenConfig } from '../../api/security/auth-token.ts';
import { commitRootPassword } from '../../api/security/root-password-reset.ts';
import { Security } from '../../api/security/security.ts';
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { buildVersions, ETCD_VERSION, ROSTER_VERSION } from '../../config/version.ts';
import { buildLocalStatus } from '../../console/cluster.ts';
import { monitorClusterVersion } from '../../member/maintenance/cluster-version.ts';
import {
  type CorruptionCheckDeps,
  checkBeforeStart,
  computeMemberHash,
  monitorCorruption,
} from '../../member/maintenance/corruption-check.ts';
import { EventLoopScheduler } from '../../member/maintenance/event-loop-scheduler.ts';
import { describeRole, LeaderChanges } from '../../member/measurements/leader-changes.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import { DeferredTransport } from '../../member/peer/deferred-transport.ts';
import { Peers } from '../../member/peer/peers.ts';
import { type ListenerTls, listCertificateValidities } from '../../member/problems/certificates.ts';
import type { Problem } from '../../member/problems/problem.ts';
import { collectProblems, logNewProblems } from '../../member/problems/sources.ts';
import { advanceElectionTicks } from '../../member/start/election-advance.ts';
import { promoteSelf } from '../../member/start/promotion.ts';
import { publishAttributes } from '../../member/start/publication.ts';
import { waitUntilReady } from '../../member/start/readiness.ts';
import { assertOwnDataDir } from '../../member/start/rejoin.ts';
import {
  checkClientExposure,
  checkDirectories,
  checkWildcardUrls,
  warnIfPeerUrlsDiffer,
} from '../../member/start/start-warnings.ts';
import type { Storage } from '../../member/start/storage.ts';
import type { MemberTls } from '../../transport/tls/member-tls.ts';
import { trustsOnlyPeers } from '../../transport/tls/peer-trust.ts';
import { createClientApi } from './client-api.ts';
import { MaintenanceLoop } from './maintenance-loop.ts';
import { createRaftNode } from './raft-node.ts';
import { createRpcs } from './rpcs.ts';
import type { RunningServer, ServeOptions } from './running-server.ts';
import { Shutdown, type ShutdownReason } from './shutdown.ts';

export interface ServerDeps {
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
  readonly #shutdown: Shutdown;
  readonly #node: Node;
  readonly #peers: Peers;
  readonly #leaderChanges = new LeaderChanges();
  readonly #security: Security;
  readonly #schemas: SchemaValidator;
  readonly #maintenance: MaintenanceLoop;
  readonly #listeners: ClientListeners;
  readonly #corruptionCheck: CorruptionCheckDeps;
  /** These warnings were already logged when the directories were opened. */
  readonly #directoryWarnings: readonly string[];
  readonly #weakSecretWarning: string | undefined;
  #resolveJoined!: () => void;
  /** The applied index at the last call to {@link isAlive}. */
  #lastAppliedIndex = -1;
  #ticker: NodeJS.Timeout | undefined;
  #stopPromise: Promise<void> | undefined;

  constructor({ flags, tls, log, storage, measurements, options }: ServerDeps) {
    this.#options = options;
    this.#flags = flags;
    this.#tls = tls;
    this.#log = log;
    this.#storage = storage;
    this.#measurements = measurements;
    this.#shutdown = new Shutdown(flags, storage, log);
    this.joined = new Promise((resolve) => {
      this.#resolveJoined = resolve;
    });
    const { machine, identity } = storage;
    const authToken = loadAuthTokenConfig(flags['auth-token']);
    this.#directoryWarnings = checkDirectories(flags);
    this.#weakSecretWarning = authToken === 'simple' ? undefined : checkSecretStrength(authToken);
    const shutdown = this.#shutdown;
    const outgoing = new DeferredTransport();
    const { schedule, withTurn } = new EventLoopScheduler();
    // Create the node first: it throws if the log and the state do not match, and nothing else needs closing yet.
    const node = createRaftNode({
      flags,
      storage,
      measurements,
      transport: outgoing,
      schedule,
      onFatal: (error, contradiction) => shutdown.fail(error, contradiction),
      onRemoved: () => shutdown.onRemoved(),
      onLeader: (leader, term) => this.#onLeaderChange(leader, term),
    });
    this.#node = node;
    machine.onWork = () => node.requestWork();
    machine.onCompaction = (inProgress) => measurements.setCompacting(inProgress);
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
    this.#maintenance = new MaintenanceLoop({ flags, storage, node, log });
    const rpcs = createRpcs({
      flags,
      log,
      storage,
      node,
      security: this.#security,
      quota: this.#maintenance.quota,
      audit: options.audit,
      measurements,
      stopping: shutdown.signal,
      readCaBundle: () => tls.client?.credentials.ca?.map((pem) => `${pem.trim()}\n`).join('') ?? '',
    });
    this.#schemas = rpcs.context.schemas;
    const peers = new Peers({
      directory: storage.directory,
      flags,
      tls: tls.peer,
      identity,
      machine,
      node,
      log,
      wrapFrameDelivery: withTurn,
      onRemoved: () => shutdown.onRemoved(),
      onForeign: () => shutdown.onForeignData(),
      members: () => machine.membership.members,
      version: () => buildVersions(machine.membership.clusterVersion, machine.agreedVersion),
      health: () => findUnhealthyReason({ node, machine }, false),
      hashKv: (revision) => computeMemberHash(machine, revision),
      status: () => buildLocalStatus(rpcs.context, rpcs.traffic),
    });
    this.#peers = peers;
    outgoing.transport = peers;
    this.#corruptionCheck = {
      selfId: identity.memberId,
      node,
      machine,
      fetchHash: (url, revision, timeoutMs) => peers.hash(url, revision, timeoutMs),
      log,
    };
    this.#listeners = createClientApi({
      flags,
      tls: tls.client,
      log,
      space: storage.space,
      rpcs,
      peers,
      leaderChanges: this.#leaderChanges,
      measurements,
      problems: this.#listProblems,
      trustsOnlyPeers: () => trustsOnlyPeers(tls.client, tls.peer),
      certificates: () => this.#tlsConfigs.flatMap(listCertificateValidities),
    });
  }

  get #tlsConfigs(): readonly ListenerTls[] {
    return [
      { side: 'client', tls: this.#tls.client },
      { side: 'peer', tls: this.#tls.peer },
    ];
  }

  readonly #listProblems = (): readonly Problem[] =>
    collectProblems({
      tls: this.#tlsConfigs,
      isDiskFull: () => this.#maintenance.quota.isDiskFull,
      members: () => this.#storage.machine.membership.members,
      findConnectedUrl: (id) => this.#peers.findConnectedUrl(id),
      isAuditFailing: () => this.#options.audit?.isFailing === true,
      settings: () => [...this.#directoryWarnings, ...this.#flagWarnings, ...this.#accessWarnings],
    });

  get #flagWarnings(): readonly string[] {
    const secret = this.#weakSecretWarning === undefined ? [] : [this.#weakSecretWarning];
    return [...secret, ...checkWildcardUrls(this.#flags, this.#storage.isNew)];
  }

  get #accessWarnings(): readonly string[] {
    const isDeliberate = this.#storage.machine.auth.enabled || this.#options.access?.openOnPurpose === true;
    return isDeliberate ? [] : checkClientExposure(this.#flags);
  }

  get clientUrls(): readonly string[] {
    return this.#listeners.urls;
  }

  get ended(): Promise<ShutdownReason> {
    return this.#shutdown.reason;
  }

  async start(signal: AbortSignal): Promise<void> {
    assertOwnDataDir(this.#storage, this.#flags);
    warnIfPeerUrlsDiffer(this.#storage, this.#flags, this.#log);
    await this.#peers.listen();
    if (this.#flags['experimental-initial-corrupt-check']) await checkBeforeStart(this.#corruptionCheck);
    this.#run();
    await this.#listeners.listenForMonitoring();
    for (const warning of this.#flagWarnings) this.#log.warn(warning);
    const stopSignal = AbortSignal.any([signal, this.#shutdown.signal]);
    await this.#waitUntilReady(stopSignal);
    if (this.#shutdown.failure !== undefined) throw this.#shutdown.failure;
    if (stopSignal.aborted) return;
    await this.#listeners.listen();
    this.#announce();
    for (const warning of this.#accessWarnings) this.#log.warn(warning);
    // Promote last, because a voter that then failed to start could cost the cluster its quorum.
    if (this.#flags['auto-promote']) void this.#promote(stopSignal);
  }

  isAlive(): boolean {
    const { appliedIndex, commitIndex } = this.#node.status();
    // Installing a snapshot replaces the whole state, which can take a long time.
    const hasPendingEntries =
      appliedIndex < commitIndex && this.#node.snapshotCounts.installing === 0 && !this.#storage.space.isFull;
    const hasProgressed = appliedIndex !== this.#lastAppliedIndex;
    this.#lastAppliedIndex = appliedIndex;
    return this.#shutdown.failure === undefined && (hasProgressed || !hasPendingEntries);
  }

  stop(): Promise<void> {
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  async #stop(): Promise<void> {
    this.#shutdown.stop();
    this.#maintenance.stop();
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
    this.#storage.stopWaitingForSpace();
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
    const shutdownSignal = this.#shutdown.signal;
    const { 'heartbeat-interval': heartbeatMs, 'corrupt-check-time': compareMs } = this.#flags;
    this.#measurements.start();
    node.start();
    this.#ticker = setInterval(() => {
      this.#measurements.recordTick(heartbeatMs, node.status().isLeader);
      // Without quorum, waiting for pending requests would only prolong a full-cluster restart.
      if (this.#stopPromise !== undefined && !this.#mayHaveQuorum()) node.abandonRequests();
      node.tick();
      machine.hub.tick();
    }, heartbeatMs);
    this.#security.start();
    this.#maintenance.start();
    logNewProblems(this.#listProblems, this.#log, shutdownSignal);
    void advanceElectionTicks(this.#flags, node, () => this.#listReachablePeers().length > 0, shutdownSignal);
    void monitorClusterVersion(
      {
        node,
        selfId: identity.memberId,
        own: { etcdserver: ETCD_VERSION, release: ROSTER_VERSION },
        membership: () => machine.membership,
        agreedRelease: () => machine.agreedVersion,
        askVersion: (url, timeoutMs) => this.#peers.version(url, timeoutMs),
      },
      shutdownSignal,
    );
    if (compareMs > 0) void monitorCorruption(this.#corruptionCheck, compareMs, shutdownSignal);
  }

  /** Resolves when clients may be served, or when `signal` is aborted. */
  async #waitUntilReady(signal: AbortSignal): Promise<void> {
    const { machine } = this.#storage;
    const node = this.#node;
    const password = this.#options.access?.rootPassword;
    // A joining member knows of no voters yet, regardless of its flags.
    const isFounder = this.#flags['initial-cluster-state'] === 'new' && machine.confState.voters.length > 0;
    const access = { machine, node, passwords: this.#security.passwords, log: this.#log };
    const protect = await prepareAuthBootstrap(password, isFounder, access);
    await waitUntilReady(
      {
        node,
        machine,
        log: this.#log,
        // No client may connect before the root password is set.
        patienceMs: protect === undefined ? 5000 + 2 * this.#flags['election-timeout'] : Number.POSITIVE_INFINITY,
        publish: async () => {
          await this.#publishAttributes();
          await protect?.(this.#shutdown.signal);
          await this.#commitRootPassword();
        },
        onJoined: () => {
          if (password !== undefined) warnOfIgnoredPassword(access);
          this.#resolveJoined();
        },
        onProgress: (status) => this.#options.onProgress?.(status),
        reachable: () => this.#listReachablePeers().map(({ name }) => name),
      },
      signal,
    );
  }

  #commitRootPassword(): Promise<void> {
    const log = this.#log;
    const onReset = () => this.#options.audit?.add({ rpc: 'roster recover --reset-root-password' });
    return commitRootPassword(
      { dataDir: this.#flags['data-dir'], auth: this.#storage.machine.auth, node: this.#node, log, onReset },
      this.#shutdown.signal,
    ).catch((error: unknown) => log.error({ error }, 'cannot complete the root password reset'));
  }

  async #promote(signal: AbortSignal): Promise<void> {
    const { machine, identity } = this.#storage;
    await this.joined;
    await promoteSelf(identity.memberId, { node: this.#node, machine, log: this.#log }, signal);
  }

  #publishAttributes(): Promise<void> {
    const { machine, identity } = this.#storage;
    const { name, 'advertise-client-urls': clientURLs } = this.#flags;
    return publishAttributes(
      { ID: identity.memberId, name, clientURLs: [...clientURLs] },
      {
        node: this.#node,
        membership: () => machine.membership,
        onRetry: (error) => this.#log.warn({ error }, "cannot publish this member's name to the cluster; retrying"),
      },
      this.#shutdown.signal,
    );
  }

  /** Called when the known leader changes. `leader` is 0n if there is none. */
  #onLeaderChange(leader: bigint, term: number): void {
    const { machine, identity } = this.#storage;
    this.#leaderChanges.observe(leader);
    const fields = { leader: leader.toString(16), term };
    if (leader === 0n) this.#log.warn(fields, 'lost leader');
    else if (leader === identity.memberId) this.#log.info(fields, 'elected leader');
    else this.#log.info(fields, 'following leader');
    this.#options.onStatus?.(describeRole(identity.memberId, leader, machine.membership.members));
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
    return (
      2 * voters.filter(({ ID }) => ID === identity.memberId || this.#peers.isReachable(ID)).length > voters.length
    );
  }

  /** Returns the peers that this member is connected to. */
  #listReachablePeers(): Member[] {
    return this.#storage.machine.membership.members.filter(({ ID }) => this.#peers.isReachable(ID));
  }
}
