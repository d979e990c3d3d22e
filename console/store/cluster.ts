import { send } from './session.ts';

/** A null field is unknown, because the member is unreachable or had nothing to measure. */
export interface ClusterMember {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly role: 'leader' | 'follower' | 'learner';
  readonly reachable: boolean;
  /** Unix time in milliseconds. Null if the member is reachable or the time is unknown. */
  readonly silentSince: number | null;
  /** Number of log entries that the member has not applied yet. */
  readonly behind: number | null;
  readonly bytes: number | null;
  readonly diskMs: number | null;
  readonly upSeconds: number | null;
  /** Empty if unknown. The same applies to `commit`. */
  readonly release: string;
  readonly commit: string;
}

interface Sample {
  readonly reads: number;
  readonly writes: number;
  readonly p50: number | null;
  readonly p99: number | null;
}

export interface Quorum {
  /** Whether the responding member can accept writes. */
  readonly accepts: boolean;
  /** Number of voting members, how many of them are reachable, and how many are needed for quorum. */
  readonly voters: number;
  readonly answering: number;
  readonly needed: number;
  /** When writes became unavailable, as Unix time in milliseconds. */
  readonly since: number | null;
}

export interface EnrollmentProblem {
  readonly reason: string;
  /** Empty if none is known. */
  readonly remedy: string;
  readonly hosts: readonly string[];
}

export interface Cluster {
  readonly members: readonly ClusterMember[];
  readonly quorum: Quorum;
  readonly alarms: readonly string[];
  readonly store: {
    readonly keys: number;
    readonly bytes: number;
    /** 0 means unlimited. */
    readonly quota: number;
    readonly firstRevision: number;
  };
  /** Samples from the responding member, one every five seconds, oldest first. */
  readonly samples: readonly Sample[];
  /** Null without the root role. */
  readonly enrollment: {
    readonly failures: readonly EnrollmentProblem[];
    /** The reachable members that did not report their rejections. */
    readonly unchecked: readonly string[];
  } | null;
}

export async function readCluster(): Promise<Cluster> {
  return (await send('/cluster')).json() as Promise<Cluster>;
}
