/** Constructs a node's components in dependency order. */
import { Raft } from '../raft/raft.ts';
import { Applier } from './applier.ts';
import { BackendCommits } from './backend-commits.ts';
import { Delivery } from './delivery.ts';
import { Ending } from './ending.ts';
import { FollowerRequests } from './follower-requests.ts';
import { IdGenerator } from './id-generator.ts';
import { IdleWork } from './idle-work.ts';
import { LeaderRole } from './leader-role.ts';
import { LeadershipTransfers } from './leadership-transfers.ts';
import { LeaseCalls } from './lease-calls.ts';
import { LeaseDuties } from './lease-duties.ts';
import { Life } from './life.ts';
import { LogWriter } from './log-writer.ts';
import { MemberActivity } from './member-activity.ts';
import { MemberChanges } from './member-changes.ts';
import { OwnLog } from './own-log.ts';
import { Post } from './post.ts';
import { Proposals } from './proposals.ts';
import { raftConfig } from './raft-config.ts';
import { Reads } from './reads.ts';
import { RemoteLeader } from './remote-leader.ts';
import { Requests } from './requests.ts';
import { SnapshotTraffic } from './snapshot-traffic.ts';
import { Turn } from './turn.ts';
import { Turns } from './turns.ts';
import type { NodeConfig, RecoveredLog, World } from './world.ts';

/** The components that {@link Node} calls directly. */
export interface NodeParts {
  readonly life: Life;
  readonly turns: Turns;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly requests: Requests;
  readonly leases: LeaseCalls;
  readonly duties: LeaseDuties;
  readonly activity: MemberActivity;
  readonly role: LeaderRole;
  readonly transfers: LeadershipTransfers;
  readonly post: Post;
  readonly leader: RemoteLeader;
  readonly followerRequests: FollowerRequests;
  readonly snapshots: SnapshotTraffic;
  readonly commits: BackendCommits;
  readonly idleWork: IdleWork;
  readonly ending: Ending;
}

export const ITSELF = { user: '', auth_revision: 0, internal: true } as const;

/** Throws a DATA_LOSS RosterError if the log and the state on disk do not match. */
export function createParts(config: NodeConfig, world: World, recovered: RecoveredLog): NodeParts {
  const queues = createQueues(config, world, recovered);
  const state = createState(config, world, queues);
  const traffic = createTraffic(config, world, state);
  const writer = createWriter(world, recovered, traffic);
  const ending = new Ending({ ...traffic, world, writer });
  const { life, turns, raft, proposals, commits } = traffic;
  life.onFailed = (error, contradiction) => ending.failed(error, contradiction);
  commits.onDone = () => ending.look();
  turns.work = new Turn({
    ...traffic,
    world,
    writer,
    ending,
    ownLog: new OwnLog({ ...traffic, world, limits: config.limits, writer }),
    delivery: new Delivery({ ...traffic, transport: world.transport }),
    applier: new Applier(world.machine, raft, proposals, traffic.leader.forwards),
  });
  return { ...traffic, ending };
}

/** Creates the Raft instance and the queues that feed it. */
function createQueues(config: NodeConfig, world: World, recovered: RecoveredLog) {
  const { id, limits } = config;
  const raft = new Raft(raftConfig(config, world.prng), {
    hardState: recovered.hardState,
    entries: recovered.entries,
    firstIndex: recovered.prevIndex + 1,
    prevTerm: recovered.prevTerm,
    appliedIndex: world.machine.appliedIndex,
    confState: world.machine.confState,
  });
  const life = new Life(config);
  const proposals = new Proposals(limits);
  return {
    raft,
    life,
    turns: new Turns(life, world),
    ids: new IdGenerator(id, world.clock.nowMs()),
    proposals,
    changes: new MemberChanges(proposals),
    reads: new Reads(limits.readsPendingMax),
    activity: new MemberActivity(config, raft),
    transfers: new LeadershipTransfers(raft),
  };
}

/** Creates the components that persist the state machine and accept changes to it. */
function createState(config: NodeConfig, world: World, queues: ReturnType<typeof createQueues>) {
  const { limits } = config;
  const { machine } = world;
  const { raft, life, ids, activity } = queues;
  const commits = new BackendCommits(limits, world, raft, life);
  const requests = new Requests({ ...queues, limits, machine, commits });
  const duties = new LeaseDuties(limits, config.tickMs, {
    expired: (limit) => machine.expiredLeases(limit),
    checkpoints: (limit) => machine.leaseCheckpoints(limit),
    // The next leader restarts lease tracking, so this revocation must not be applied in a later term.
    revoke: (lease, done) => requests.propose({ requester: ITSELF, lease_revoke: { ID: lease } }, done, raft.term),
    checkpoint: (checkpoints, done) => requests.propose({ lease_checkpoint: { checkpoints } }, done, raft.term),
  });
  const snapshots = new SnapshotTraffic(config, raft, {
    machine,
    transport: world.transport,
    whenDurable: (index, done) => commits.whenDurable(index, () => !life.isOver && done()),
    scheduleIdle: (run) => world.scheduleIdle(() => !life.isOver && run()),
    crc32: world.crc32,
    ...(world.observer === undefined ? {} : { observer: world.observer }),
    newId: () => ids.next(),
    isActive: (member) => activity.isActive(member),
  });
  commits.floorIndex = () => snapshots.floorIndex;
  return { ...queues, commits, requests, duties, snapshots, idleWork: new IdleWork(life, world, commits) };
}

/** Creates the leader and follower sides of request forwarding. */
function createTraffic({ id, limits }: NodeConfig, world: World, state: ReturnType<typeof createState>) {
  const role = new LeaderRole({ ...state, world });
  const leases = new LeaseCalls({
    machine: world.machine,
    linearizableRead: (done) => state.requests.linearizableRead(done),
    counts: () => role.leads,
  });
  const post = new Post(id, world.transport);
  const leader = new RemoteLeader({ ...state, id, limits, post });
  const followerRequests = new FollowerRequests({ ...state, id, leases, post });
  return { ...state, role, leases, post, leader, followerRequests };
}

function createWriter(world: World, { hardState }: RecoveredLog, parts: ReturnType<typeof createTraffic>): LogWriter {
  const { life, turns, raft, proposals, leader, snapshots, commits, idleWork } = parts;
  return new LogWriter(world, hardState, {
    quiet: (run) => commits.pause(run),
    installed: (point) => {
      snapshots.installed();
      commits.resume(point.index);
      leader.forwards.unknownUpTo(point.term);
      proposals.unknownUpTo(point.term);
      idleWork.request();
    },
    persisted: (sequence) => {
      raft.persisted(sequence);
      turns.now();
    },
    failed: (error) => life.fail(error),
  });
}
