/** Cluster state for the console: each member's self-reported status, and this member's load. */
import { type EnrollmentFailure, groupRejectedHosts } from '../../core/auth/credential-listing.ts';
import type { Member } from '../../core/wire/messages.ts';
import { formatAlarm } from '../api/rpc/alarm.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { listRejectedHosts } from '../api/rpc/credentials.ts';
import { computeStoreSize } from '../api/rpc/store-size.ts';
import { ROSTER_COMMIT, ROSTER_VERSION } from '../config/version.ts';
import type { MemberStatus } from '../member/peer/peer-app.ts';
import { Presence } from './presence.ts';
import type { TrafficSampler } from './traffic.ts';

/** Timeout for another member's status response. */
const TIMEOUT_MS = 1500;
/** Statuses are cached so that multiple tabs and users share one round of requests. */
const CACHE_MS = 2000;
/** Number of samples used for the reported disk latency (one minute). */
const DISK_SAMPLES = 12;

/** Statuses of the members that responded, by member ID. */
type MemberStatuses = ReadonlyMap<bigint, MemberStatus>;

export interface EnrollmentStatus {
  readonly failures: readonly EnrollmentFailure[];
  /** The reachable members that did not report their rejections. */
  readonly unchecked: readonly string[];
}

interface ClusterOptions {
  readonly context: RpcContext;
  readonly traffic: TrafficSampler;
  /** Whether a member is currently reachable. */
  readonly isReachable: (id: bigint) => boolean;
  /** Requests another member's status through its peer URLs. */
  readonly ask: (peerUrls: readonly string[], timeoutMs: number) => Promise<MemberStatus>;
}

/** Builds the status that this member reports to its peers. */
export function buildLocalStatus(context: RpcContext, traffic: TrafficSampler): MemberStatus {
  const recent = traffic.samples.slice(-DISK_SAMPLES).flatMap(({ disk }) => disk ?? []);
  return {
    appliedIndex: context.node.status().appliedIndex,
    bytes: computeStoreSize(context).totalBytes,
    diskMs: recent.length === 0 ? null : Math.max(...recent),
    upSeconds: Math.floor(process.uptime()),
    release: ROSTER_VERSION,
    commit: ROSTER_COMMIT,
    rejectedHosts: listRejectedHosts(context).map(({ name, reason, time_ms }) => ({ name, reason, time_ms })),
  };
}

export class ClusterState {
  readonly presence: Presence;
  readonly #options: ClusterOptions;
  #cachedStatuses: Promise<MemberStatuses> | undefined;
  #cachedAtMs = Number.NEGATIVE_INFINITY;
  #cachedVersion = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    const { context, isReachable } = options;
    this.presence = new Presence({
      ownId: context.identity.memberId,
      members: () => context.members(),
      isReachable,
      leader: () => context.node.status().leader,
      stopping: context.stopping,
    });
  }

  async read(): Promise<object> {
    const { context, traffic } = this.#options;
    const members = [...context.members()].sort((a, b) => a.name.localeCompare(b.name));
    const states = await this.#fetchStatuses(members);
    const { leader, commitIndex } = context.node.status();
    const { machine } = context;
    return {
      members: members.map((member) => {
        const state = states.get(member.ID);
        return {
          id: member.ID.toString(16),
          name: member.name,
          address: (member.clientURLs[0] ?? member.peerURLs[0] ?? '').replace(/^https?:\/\//, ''),
          role: member.ID === leader ? 'leader' : member.isLearner ? 'learner' : 'follower',
          reachable: this.presence.isReachable(member.ID),
          silentSince: this.presence.getUnreachableSince(member.ID),
          behind: state === undefined ? null : Math.max(0, commitIndex - state.appliedIndex),
          bytes: state?.bytes ?? null,
          diskMs: state?.diskMs ?? null,
          upSeconds: state?.upSeconds ?? null,
          release: state?.release ?? '',
          commit: state?.commit ?? '',
        };
      }),
      quorum: this.presence.quorum,
      alarms: machine.alarms.list().map(formatAlarm),
      store: {
        keys: machine.store.keyCount,
        bytes: computeStoreSize(context).totalBytes,
        quota: Math.max(0, context.quota?.bytesMax ?? 0),
        firstRevision: Math.max(1, machine.store.compactRevision),
      },
      samples: traffic.samples,
    };
  }

  /** Only for root. Each member knows only the enrollments that it rejected itself. */
  async readEnrollment(): Promise<EnrollmentStatus> {
    const members = this.#options.context.members();
    const states = await this.#fetchStatuses(members);
    return {
      failures: groupRejectedHosts([...states.values()].flatMap(({ rejectedHosts }) => rejectedHosts)),
      unchecked: members
        .filter(({ ID }) => this.presence.isReachable(ID) && !states.has(ID))
        .map(({ ID, name }) => name || ID.toString(16)),
    };
  }

  #fetchStatuses(members: readonly Member[]): Promise<MemberStatuses> {
    const now = performance.now();
    const { version } = this.presence;
    if (this.#cachedStatuses === undefined || now - this.#cachedAtMs > CACHE_MS || version !== this.#cachedVersion) {
      this.#cachedVersion = version;
      const { context, traffic, ask } = this.#options;
      const { memberId } = context.identity;
      this.#cachedAtMs = now;
      const reachable = members.filter(({ ID }) => this.presence.isReachable(ID));
      const responses = reachable.map(async ({ ID, peerURLs }) => {
        const status =
          ID === memberId ? buildLocalStatus(context, traffic) : await ask(peerURLs, TIMEOUT_MS).catch(() => undefined);
        return status === undefined ? [] : [[ID, status] as const];
      });
      this.#cachedStatuses = Promise.all(responses).then((known) => new Map(known.flat()));
    }
    return this.#cachedStatuses;
  }
}
