/** Creates a member's Raft node, with limits taken from the flags and access to the host's disk, clock, and CPU. */
import { randomBytes } from 'node:crypto';
import zlib from 'node:zlib';
import { createNodeConfig, NODE_LIMITS, type NodeDeps } from '../../../core/node/deps.ts';
import { Node } from '../../../core/node/node.ts';
import { Prng } from '../../../core/util/prng.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { IdleScheduler } from '../../member/maintenance/idle.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import type { Storage } from '../../member/start/storage.ts';

export interface RaftNodeDeps
  extends Required<Pick<NodeDeps, 'transport' | 'schedule' | 'onFatal' | 'onRemoved' | 'onLeader'>> {
  readonly flags: ServeFlags;
  readonly storage: Pick<Storage, 'wal' | 'machine' | 'recovered' | 'identity'>;
  readonly measurements: Measurements;
}

/** Throws a RosterError if the log and the state do not match. */
export function createRaftNode({ flags, storage, measurements, ...rest }: RaftNodeDeps): Node {
  const { wal, machine, recovered, identity } = storage;
  const config = createNodeConfig(identity.memberId, {
    tickMs: flags['heartbeat-interval'],
    electionMs: flags['election-timeout'],
    preVote: flags['pre-vote'],
    limits: {
      ...NODE_LIMITS,
      requestBytesMax: flags['max-request-bytes'],
      commitWritesMax: flags['backend-batch-limit'],
      commitTicks: Math.max(1, Math.round(flags['backend-batch-interval'] / flags['heartbeat-interval'])),
      catchupEntries: flags['snapshot-catchup-entries'],
    },
  });
  const deps: NodeDeps = {
    ...rest,
    wal,
    machine,
    scheduleIdle: new IdleScheduler().schedule,
    crc32: zlib.crc32,
    clock: { nowMs: Date.now },
    prng: new Prng(randomBytes(4).readUInt32BE()),
  };
  return new Node(config, measurements.stages.observe(deps), recovered);
}
