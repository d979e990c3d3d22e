/** Constructs a node's components in dependency order. */
import { Raft } from '../raft/raft.ts';
import { Applier } from './applier.ts';
import { BackendCommits } from './backend-commits.ts';
import type { NodeConfig, NodeDeps, RecoveredLog } from './deps.ts';
import { FollowerRequests } from './follower-requests.ts';
import { IdGenerator } from './id-generator.ts';
import { IdleWork } from './idle-work.ts';
import { LeaderRole } from './leader-role.ts';
import { LeadershipTransfers } from './leadership-transfers.ts';
import { LeaseMaintenance } from './lease-maintenance.ts';
import { LeaseOperations } from './lease-operations.ts';
import { NodeLifecycle } from './lifecycle.ts';
import { LogWriter } from './log-writer.ts';
import { MemberActivity } from './member-activity.ts';
import { MemberChanges } from './member-changes.ts';
import { MessageDispatcher } from './message-dispatcher.ts';
import { PeerOutbox } from './outbox.ts';
import { Proposals } from './proposals.ts';
import { Proposer } from './proposer.ts';
import { buildRaftConfig } from './raft-config.ts';
import { Reads } from './reads.ts';
import { RemoteLeader } from './remote-leader.ts';
import { Requests } from './requests.ts';
import { NodeShutdown } from './shutdown.ts';
import { SnapshotTransfers } from './snapshot-transfers.ts';
import { ProcessingTurn } from './turn.ts';
import { TurnScheduler } from './turn-scheduler.ts';

/** The components that {@link Node} calls directly. */
export interface NodeComponents {
  readonly life: NodeLifecycle;
  readonly turns: TurnScheduler;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly requests: Requests;
  readonly leases: LeaseOperations;
  readonly duties: LeaseMaintenance;
  readonly activity: MemberActivity;
  readonly role: LeaderRole;
  readonly transfers: LeadershipTransfers;
  readonly post: PeerOutbox;
  readonly leader: RemoteLeader;
  readonly followerRequests: FollowerRequests;
  readonly snapshots: SnapshotTransfers;
  readonly commits: BackendCommits;
  readonly idleWork: IdleWork;
  readonly shutdown: NodeShutdown;
}

export const INTERNAL_REQUESTER = { user: '', auth_revision: 0, internal: true } as const;

/** Throws a DATA_LOSS RosterError if the log and the state on disk do not match. */
export function createNodeComponents(config: NodeConfig, deps: NodeDeps, recovered: RecoveredLog): NodeComponents {
  const queues = createQueues(config, deps, recovered);
  const state = createStateComponents(config, deps, queues);
  const components = createForwarding(config, deps, state);
  const writer = createWriter(deps, recovered, components);
  const ending = new NodeShutdown({ ...components, nodeDeps: deps, writer });
  const { life, turns, raft, proposals, commits } = components;
  life.onFailed = (error, contradiction) => ending.onFailure(error, contradiction);
  commits.onDone = () => ending.advance();
  turns.work = new ProcessingTurn({
    ...components,
    nodeDeps: deps,
    writer,
    shutdown: ending,
    proposer: new Proposer({ ...components, nodeDeps: deps, limits: config.limits, writer }),
    dispatcher: new MessageDispatcher({ ...components, transport: deps.transport }),
    applier: new Applier(deps.machine, raft, proposals, components.leader.forwards),
  });
  return { ...components, shutdown: ending };
}

/** Creates the Raft instance and the queues that feed it. */
function createQueues(config: NodeConfig, deps: NodeDeps, recovered: RecoveredLog) {
  const { id, limits } = config;
  const raft = new Raft(buildRaftConfig(config, deps.prng), {
    hardState: recovered.hardState,
    entries: recovered.entries,
    firstIndex: recovered.prevIndex + 1,
    prevTerm: recovered.prevTerm,
    appliedIndex: deps.machine.appliedIndex,
    confState: deps.machine.confState,
  });
  const life = new NodeLifecycle(config);
  const proposals = new Proposals(limits);
  return {
    raft,
    life,
    turns: new TurnScheduler(life, deps),
    ids: new IdGenerator(id, deps.clock.nowMs()),
    proposals,
    changes: new MemberChanges(proposals),
    reads: new Reads(limits.readsPendingMax),
    activity: new MemberActivity(config, raft),
    transfers: new LeadershipTransfers(raft),
  };
}

/** Creates the components that persist the state machine and accept changes to it. */
function createStateComponents(config: NodeConfig, deps: NodeDeps, queues: ReturnType<typeof createQueues>) {
  const { limits } = config;
  const { machine } = deps;
  const { raft, life, ids, activity } = queues;
  const commits = new BackendCommits(limits, deps, raft, life);
  const requests = new Requests({ ...queues, limits, machine, commits });
  const duties = new LeaseMaintenance(limits, config.tickMs, {
    listExpired: (limit) => machine.expiredLeases(limit),
    listDueCheckpoints: (limit) => machine.leaseCheckpoints(limit),
    // The next leader restarts lease tracking, so this revocation must not be applied in a later term.
    revoke: (lease, done) =>
      requests.propose({ requester: INTERNAL_REQUESTER, lease_revoke: { ID: lease } }, done, raft.term),
    checkpoint: (checkpoints, done) => requests.propose({ lease_checkpoint: { checkpoints } }, done, raft.term),
  });
  const snapshots = new SnapshotTransfers(config, raft, {
    machine,
    transport: deps.transport,
    whenDurable: (index, done) => commits.whenDurable(index, () => !life.isHalted && done()),
    scheduleIdle: (run) => deps.scheduleIdle(() => !life.isHalted && run()),
    crc32: deps.crc32,
    ...(deps.observer === undefined ? {} : { observer: deps.observer }),
    newId: () => ids.next(),
    isActive: (member) => activity.isActive(member),
  });
  commits.floorIndex = () => snapshots.floorIndex;
  return { ...queues, commits, requests, duties, snapshots, idleWork: new IdleWork(life, deps, commits) };
}

/** Creates the leader and follower sides of request forwarding. */
function createForwarding(
  { id, limits }: NodeConfig,
  world: NodeDeps,
  state: ReturnType<typeof createStateComponents>,
) {
  const role = new LeaderRole({ ...state, nodeDeps: world });
  const leases = new LeaseOperations({
    machine: world.machine,
    linearizableRead: (done) => state.requests.linearizableRead(done),
    isTrackingLeases: () => role.isLeader,
  });
  const post = new PeerOutbox(id, world.transport);
  const leader = new RemoteLeader({ ...state, id, limits, post });
  const followerRequests = new FollowerRequests({ ...state, id, leases, post });
  return { ...state, role, leases, post, leader, followerRequests };
}

function createWriter(
  world: NodeDeps,
  { hardState }: RecoveredLog,
  parts: ReturnType<typeof createForwarding>,
): LogWriter {
  const { life, turns, raft, proposals, leader, snapshots, commits, idleWork } = parts;
  return new LogWriter(world, hardState, {
    quiesce: (run) => commits.pause(run),
    installed: (point) => {
      snapshots.onInstalled();
      commits.resume(point.index);
      leader.forwards.abandonUpToTerm(point.term);
      proposals.abandonUpToTerm(point.term);
      idleWork.request();
    },
    onPersisted: (sequence) => {
      raft.persisted(sequence);
      turns.now();
    },
    failed: (error) => life.fail(error),
  });
}
