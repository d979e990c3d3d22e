/** How `rosterctl` and the console interpret credentials and rejected enrollments. */
import { rosterError } from '../errors.ts';
import { type Credential, CredentialKind, type RejectedHost } from '../wire/credentials.ts';
import { isExpired } from './credential-rules.ts';

const { API, LOGIN, JOIN, HOST } = CredentialKind.values;

export const KIND_NAMES: Readonly<Record<number, string>> = {
  [API]: 'api',
  [LOGIN]: 'login',
  [JOIN]: 'join',
  [HOST]: 'host',
};

/** Host credentials are listed as hosts, and revoked as nodes. */
export const isToken = ({ kind }: Credential): boolean => kind !== HOST;

export const isEnrolledHost = ({ kind, revoked_ms }: Credential): boolean => kind === HOST && revoked_ms === 0;

export function computeTokenState(token: Credential, nowMs: number): 'active' | 'expired' | 'revoked' {
  return token.revoked_ms !== 0 ? 'revoked' : isExpired(token, nowMs) ? 'expired' : 'active';
}

const REOPEN_REMEDY = "Run rosterctl token reopen with the hosts' join file. They retry by themselves.";
/** Keyed by the reason that members report. */
const REJECTED_REMEDIES: ReadonlyMap<string, string> = new Map(
  (
    [
      ['TokenExpired', REOPEN_REMEDY],
      ['TokenUnknown', REOPEN_REMEDY],
      ['HostLimitReached', "Run rosterctl token reopen --max-hosts N with the hosts' join file."],
      ['TokenRevoked', 'Give them a new join file.'],
      ['HostRevoked', 'To readmit one, run rosterctl node forget NAME.'],
      ['HostNameInUse', 'If the other host is still running, rename one of them.'],
    ] as const
  ).map(([code, remedy]) => [rosterError(code).message, remedy]),
);

export interface EnrollmentFailure {
  readonly reason: string;
  /** Empty if none is known. */
  readonly remedy: string;
  /** Sorted. The names are unverified. */
  readonly hosts: readonly string[];
}

/** Groups the hosts that all members have rejected by the reason for each host's latest rejection. */
export function groupRejectedHosts(rejected: readonly Omit<RejectedHost, 'remote'>[]): EnrollmentFailure[] {
  const latest = new Map(rejected.toSorted((a, b) => a.time_ms - b.time_ms).map(({ name, reason }) => [name, reason]));
  return [...new Set(latest.values())].map((reason) => ({
    reason,
    remedy: REJECTED_REMEDIES.get(reason) ?? '',
    hosts: [...latest.keys()].filter((name) => latest.get(name) === reason).sort(),
  }));
}
