/** Cluster state for the console: each member's self-reported status, and this member's load. */
import type { Member } from '../../core/wire/messages.ts';
import { alarmText } from '../api/rpc/alarm.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { storeSize } from '../api/rpc/store-size.ts';
import { ROSTER_COMMIT, ROSTER_VERSION } from '../config/version.ts';
import type { MemberStatus } from '../member/peer/peer-app.ts';
import { Presence } from './presence.ts';
import type { Traffic } from './traffic.ts';

/** Timeout for another member's status response. */
const TIMEOUT_MS = 1500;
/** Statuses are cached so that multiple tabs and users share one round of requests. */
const KEPT_MS = 2000;
/** Number of samples used for the reported disk latency (one minute). */
const DISK_SAMPLES = 12;

/** Statuses of the members that responded, by member ID. */
type States = ReadonlyMap<bigint, MemberStatus>;

export interface ClusterOptions {
  readonly context: RpcContext;
  readonly traffic: Traffic;
  /** Whether a member is currently reachable. */
  readonly reaches: (id: bigint) => boolean;
  /** Requests another member's status through its peer URLs. */
  readonly ask: (peerUrls: readonly string[], timeoutMs: number) => Promise<MemberStatus>;
}

/** Builds the status that this member reports to its peers. */
export function ownStatus(context: RpcContext, traffic: Traffic): MemberStatus {
  const recent = traffic.samples.slice(-DISK_SAMPLES).flatMap(({ disk }) => disk ?? []);
  return {
    appliedIndex: context.node.status().appliedIndex,
    bytes: storeSize(context).total,
    diskMs: recent.length === 0 ? null : Math.max(...recent),
    upSeconds: Math.floor(process.uptime()),
    release: ROSTER_VERSION,
    commit: ROSTER_COMMIT,
  };
}

export class ClusterState {
  readonly presence: Presence;
  readonly #options: ClusterOptions;
  #asked: Promise<States> | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;
  #askedVersion = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    const { context, reaches } = options;
    this.presence = new Presence({
      ownId: context.identity.memberId,
      members: () => context.members(),
      reaches,
      leader: () => context.node.status().leader,
      stopping: context.stopping,
    });
  }

  async read(): Promise<object> {
    const { context, traffic } = this.#options;
    const members = [...context.members()].sort((a, b) => a.name.localeCompare(b.name));
    const states = await this.#states(members);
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
          reachable: this.presence.reaches(member.ID),
          silentSince: this.presence.silentSince(member.ID),
          behind: state === undefined ? null : Math.max(0, commitIndex - state.appliedIndex),
          bytes: state?.bytes ?? null,
          diskMs: state?.diskMs ?? null,
          upSeconds: state?.upSeconds ?? null,
          release: state?.release ?? '',
          commit: state?.commit ?? '',
        };
      }),
      quorum: this.presence.quorum,
      alarms: machine.alarms.list().map(alarmText),
      store: {
        keys: machine.store.keyCount,
        bytes: storeSize(context).total,
        quota: Math.max(0, context.quota?.bytesMax ?? 0),
        firstRevision: Math.max(1, machine.store.compactRevision),
      },
      samples: traffic.samples,
    };
  }

  #states(members: readonly Member[]): Promise<States> {
    const now = performance.now();
    const { version } = this.presence;
    if (this.#asked === undefined || now - this.#askedMs > KEPT_MS || version !== this.#askedVersion) {
      this.#askedVersion = version;
      const { context, traffic, ask } = this.#options;
      const { memberId } = context.identity;
      this.#askedMs = now;
      const reached = members.filter(({ ID }) => this.presence.reaches(ID));
      const answers = reached.map(async ({ ID, peerURLs }) => {
        const status =
          ID === memberId ? ownStatus(context, traffic) : await ask(peerURLs, TIMEOUT_MS).catch(() => undefined);
        return status === undefined ? [] : [[ID, status] as const];
      });
      this.#asked = Promise.all(answers).then((known) => new Map(known.flat()));
    }
    return this.#asked;
  }
}
