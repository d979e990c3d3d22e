/** Builds a node's Raft configuration. */
import type { RaftConfig, RaftPrng } from '../raft/config.ts';
import type { NodeConfig } from './deps.ts';

/**
 * Per-follower flow control, as in etcd: 1 MiB per message and up to 512 unacknowledged messages, capped at 64 MiB in
 * total.
 */
const APPEND_BYTES_MAX = 1024 * 1024;
const INFLIGHT_APPENDS_MAX = 512;
const INFLIGHT_BYTES_MAX = 64 * 1024 * 1024;

export function buildRaftConfig(config: NodeConfig, prng: RaftPrng): RaftConfig {
  const { limits } = config;
  return {
    id: config.id,
    // Membership always comes from the stored state, even on the first startup.
    voters: [],
    electionTicks: Math.max(2, Math.round(config.electionMs / config.tickMs)),
    heartbeatTicks: 1,
    preVote: config.preVote,
    checkQuorum: config.checkQuorum,
    prng,
    uncommittedBytesMax: limits.proposalBytesPendingMax,
    committedEntriesPerReadyMax: limits.applyEntriesMax,
    committedBytesPerReadyMax: limits.applyBytesMax,
    appendBytesMax: APPEND_BYTES_MAX,
    inflightAppendsMax: INFLIGHT_APPENDS_MAX,
    inflightBytesMax: INFLIGHT_BYTES_MAX,
    readsPendingMax: 1,
  };
}
