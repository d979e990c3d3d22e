/** Turns member responses into findings, each with a one-sentence problem description and a suggested fix. */
import type { AlarmMember, Member, StatusResponse } from '../../../client/index.ts';
import type { RosterError } from '../../../core/errors.ts';
import { AlarmType } from '../../../core/wire/messages.ts';
import type { ProductionSettings } from '../../../model/production-settings.ts';
import { findErrorHint } from '../../context/hints.ts';
import { formatShortHexId, humanizeBytes } from '../../output/text.ts';
import type { MemberProblem, MemberReadiness } from './problems.ts';

/** The results of probing one endpoint. */
export interface EndpointReport {
  endpoint: string;
  status?: StatusResponse;
  /** Set if the endpoint was unreachable. */
  error?: RosterError;
  /** Set if a linearizable read failed. */
  readError?: RosterError;
  /** The duration of the fastest read. */
  readMs?: number;
  alarms: readonly AlarmMember[];
  /** The software version, if the member runs Roster. */
  release?: string | undefined;
  /** The endpoint's clock offset from the local clock. */
  clockSkewMs?: number | undefined;
  /** Problems that the member reports about itself. Undefined for etcd, or if its metrics are unreadable. */
  problems?: readonly MemberProblem[] | undefined;
  settings?: Partial<ProductionSettings>;
  readiness?: MemberReadiness | undefined;
}

export interface ClusterReport {
  /** The cluster's member list, or empty if no endpoint returned it. */
  members: readonly Member[];
  examined: readonly EndpointReport[];
  /** The value of --endpoints. */
  given: readonly string[];
  /** The validity period of the client certificate, if one is in use. */
  certificate?: { readonly fromMs: number; readonly toMs: number; readonly nowMs: number } | undefined;
}

export interface DiagnosticFinding {
  severity: 'wrong' | 'warning';
  text: string;
  remedy: string;
}

/** In a healthy cluster, a read takes a millisecond or two plus the network latency. */
const READ_MS_MAX = 100;
/** Allows for the one-second resolution of HTTP dates. */
const SKEW_MS_MAX = 2_000;
const QUOTA_USAGE_MAX = 0.8;
/** Defragmentation is worthwhile once this fraction of a large database is free pages. Only etcd needs it. */
const FREE_RATIO_MAX = 0.5;
const FREE_BYTES_MIN = 100_000_000;
const APPLY_LAG_MAX = 1_000;
const LEARNER_LAG_MAX = 1_000;
/**
 * A certificate is expiring soon once its remaining validity is below both this duration and this fraction of its
 * lifetime.
 */
const CERTIFICATE_WARNING_MS = 14 * 24 * 60 * 60 * 1000;
const CERTIFICATE_WARNING_RATIO = 1 / 5;

export function collectFindings(report: ClusterReport): DiagnosticFinding[] {
  return [
    checkReachability,
    checkLeadership,
    checkAlarms,
    collectReportedProblems,
    checkReads,
    checkQuotas,
    checkVersions,
    checkLearners,
    checkClockSkew,
    checkApplyLag,
    checkCertificate,
  ].flatMap((check) => check(report));
}

const errorFinding = (text: string, fix: string): DiagnosticFinding => ({ severity: 'wrong', text, remedy: fix });
const warningFinding = (text: string, fix: string): DiagnosticFinding => ({ severity: 'warning', text, remedy: fix });

const toSentence = (text: string): string =>
  `${text[0]!.toUpperCase()}${text.slice(1)}${/[.?]$/.test(text) ? '' : '.'}`;

function formatMemberName({ members }: ClusterReport, id: bigint): string {
  const name = members.find(({ ID }) => ID === id)?.name;
  return name ? `${name} (${formatShortHexId(id)})` : formatShortHexId(id);
}

const listReachableEndpoints = ({ examined }: ClusterReport) =>
  examined.flatMap(({ status, ...rest }) => (status === undefined ? [] : [{ ...rest, status }]));

function checkReachability({ members, examined }: ClusterReport): DiagnosticFinding[] {
  const found = examined.flatMap(({ endpoint, error }) => {
    if (error === undefined) return [];
    const hint = findErrorHint(error) ?? 'check that the server is running';
    return [
      errorFinding(`${endpoint} is unreachable: ${error.message.replace(`${endpoint}: `, '')}`, toSentence(hint)),
    ];
  });
  for (const { ID, name, clientURLs, isLearner } of members) {
    if (name !== '') {
      // Every member publishes its client URLs on first start. Initial members already have a name before that.
      if (clientURLs.length > 0) continue;
      const text = `member ${name} has never joined the cluster`;
      found.push(
        errorFinding(
          text,
          'Start it with the same --initial-cluster as the other members. If it is running, check its log.',
        ),
      );
      continue;
    }
    found.push(
      warningFinding(
        `member ${formatShortHexId(ID)} was added but never started`,
        `Start it with --initial-cluster-state existing, or remove it${isLearner ? '' : ', because it counts toward quorum'}.`,
      ),
    );
  }
  const voters = members.filter(({ isLearner }) => !isLearner).length;
  if (voters > 0 && voters % 2 === 0) {
    const text = `${voters} voting members provide the same fault tolerance as ${voters - 1}`;
    found.push(warningFinding(text, 'Add or remove a member so that the number of voters is odd.'));
  }
  return found;
}

function checkLeadership(report: ClusterReport): DiagnosticFinding[] {
  const found: DiagnosticFinding[] = [];
  const leaders = new Set<bigint>();
  for (const { endpoint, status } of listReachableEndpoints(report)) {
    if (status.leader === 0n) {
      const text = `${endpoint} has no leader and cannot serve reads or writes`;
      found.push(
        errorFinding(text, 'Check that a majority of members are running and can reach each other at their peer URLs.'),
      );
    } else leaders.add(status.leader);
  }
  if (leaders.size > 1) {
    const names = [...leaders].map((id) => formatMemberName(report, id)).join(' and ');
    const text = `members disagree on the leader: ${names}`;
    found.push(
      warningFinding(text, 'An election may be in progress. If this persists, check the network between the members.'),
    );
  }
  const clusters = new Set(listReachableEndpoints(report).map(({ status }) => status.header?.cluster_id));
  if (clusters.size > 1) {
    const text = `the endpoints belong to ${clusters.size} different clusters`;
    found.push(
      errorFinding(
        text,
        'Use endpoints from a single cluster. If these members should form one cluster, they were bootstrapped separately.',
      ),
    );
  }
  return found;
}

function checkAlarms(report: ClusterReport): DiagnosticFinding[] {
  const raised = new Map<string, AlarmMember>();
  for (const entry of report.examined.flatMap((examined) => examined.alarms)) {
    raised.set(`${entry.memberID} ${entry.alarm}`, entry);
  }
  return [...raised.values()].map(({ memberID, alarm }) => {
    const name = formatMemberName(report, memberID);
    if (alarm === AlarmType.values.NOSPACE) {
      return errorFinding(
        `member ${name} is out of space, so the cluster is rejecting writes`,
        'Delete keys or raise --quota-backend-bytes. If the disk is full, free up space first. On etcd, also run rosterctl compaction REV and rosterctl defrag. On etcd or with --quota-manual-disarm, finish with rosterctl alarm disarm.',
      );
    }
    if (alarm === AlarmType.values.CORRUPT) {
      return errorFinding(
        `member ${name} has inconsistent data, so the cluster is rejecting writes`,
        'Find the member that differs with rosterctl endpoint hashkv --cluster, remove and re-add it, then run rosterctl alarm disarm.',
      );
    }
    return errorFinding(`member ${name} has raised alarm ${alarm}`, "Check the member's log.");
  });
}

/**
 * Collects the problems that members report. Deduplicates them, because several members can report the same problem
 * with a peer.
 */
function collectReportedProblems({ examined }: ClusterReport): DiagnosticFinding[] {
  const found = new Map<string, { readonly by: string[]; readonly problem: MemberProblem }>();
  for (const { endpoint, problems = [] } of examined) {
    for (const problem of problems) {
      const known = found.get(problem.text);
      if (known === undefined) found.set(problem.text, { by: [endpoint], problem });
      else known.by.push(endpoint);
    }
  }
  return [...found.values()].map(({ by, problem: { severity, text, remedy: what } }) => ({
    severity,
    text: `${by.join(', ')}: ${text}`,
    remedy: what,
  }));
}

function checkCertificate({ certificate: given }: ClusterReport): DiagnosticFinding[] {
  if (given === undefined) return [];
  const { fromMs, toMs, nowMs } = given;
  if (toMs - nowMs > Math.min(CERTIFICATE_WARNING_MS, (toMs - fromMs) * CERTIFICATE_WARNING_RATIO)) return [];
  const date = new Date(toMs).toISOString().slice(0, 10);
  return [
    warningFinding(
      `the client certificate (--cert) expires on ${date}`,
      'Renew it and update every application that uses it.',
    ),
  ];
}

function checkReads({ examined }: ClusterReport): DiagnosticFinding[] {
  return examined.flatMap(({ endpoint, readError, readMs, status }) => {
    if (readError !== undefined && status?.leader !== 0n && !status?.isLearner) {
      const hint = findErrorHint(readError) ?? "Check the member's log.";
      return [errorFinding(`${endpoint} cannot serve reads: ${readError.message}`, toSentence(hint))];
    }
    if (readMs === undefined || readMs <= READ_MS_MAX) return [];
    const text = `reads from ${endpoint} take ${Math.round(readMs)} ms`;
    return [
      warningFinding(text, 'Check network latency to and between the members, and the CPU and disk load on the host.'),
    ];
  });
}

function checkQuotas(report: ClusterReport): DiagnosticFinding[] {
  return listReachableEndpoints(report).flatMap(({ endpoint, status }) => {
    const { dbSize, dbSizeInUse, dbSizeQuota } = status;
    const found: DiagnosticFinding[] = [];
    if (dbSizeQuota > 0 && dbSizeInUse > dbSizeQuota * QUOTA_USAGE_MAX) {
      const percent = Math.round((dbSizeInUse / dbSizeQuota) * 100);
      const text = `${endpoint} is using ${percent}% of its ${humanizeBytes(dbSizeQuota)} quota`;
      found.push(
        warningFinding(
          text,
          'Delete keys, compact, set a shorter --auto-compaction-retention, or raise --quota-backend-bytes.',
        ),
      );
    }
    if (dbSize - dbSizeInUse > Math.max(FREE_BYTES_MIN, dbSize * FREE_RATIO_MAX)) {
      const text = `the database at ${endpoint} is using only ${humanizeBytes(dbSizeInUse)} of its allocated ${humanizeBytes(dbSize)}`;
      found.push(
        warningFinding(text, 'On etcd, run rosterctl defrag to reclaim the space. Roster reuses it automatically.'),
      );
    }
    return found;
  });
}

function checkVersions(report: ClusterReport): DiagnosticFinding[] {
  const seen = new Map<string, string[]>();
  for (const { endpoint, status, release = status.version } of listReachableEndpoints(report)) {
    seen.set(release, [...(seen.get(release) ?? []), endpoint]);
  }
  const found: DiagnosticFinding[] = [];
  if (seen.size > 1) {
    const list = [...seen].map(([version, endpoints]) => `${version} (${endpoints.join(', ')})`).join(', ');
    found.push(
      warningFinding(
        `members are running different versions: ${list}`,
        'Finish the upgrade. Until then, the cluster is limited to the features of the oldest version.',
      ),
    );
  }
  const downgrading = listReachableEndpoints(report).find(({ status }) => status.downgradeInfo?.enabled === true);
  if (downgrading !== undefined) {
    const target = downgrading.status.downgradeInfo!.targetVersion;
    found.push(
      warningFinding(`a downgrade to ${target} is in progress`, 'Finish it, or run rosterctl downgrade cancel.'),
    );
  }
  return found;
}

function checkLearners(report: ClusterReport): DiagnosticFinding[] {
  const newest = Math.max(0, ...listReachableEndpoints(report).map(({ status }) => status.raftIndex));
  return listReachableEndpoints(report).flatMap(({ endpoint, status }) => {
    if (!status.isLearner) return [];
    const behind = newest - status.raftAppliedIndex;
    const id = formatShortHexId(status.header?.member_id ?? 0n);
    return behind > LEARNER_LAG_MAX
      ? [
          warningFinding(
            `${endpoint} is a learner and is ${behind} entries behind`,
            'Wait until it has caught up, then promote it.',
          ),
        ]
      : [
          warningFinding(
            `${endpoint} is a learner that has caught up`,
            `Promote it to a voter: rosterctl member promote ${id}`,
          ),
        ];
  });
}

function checkClockSkew({ examined }: ClusterReport): DiagnosticFinding[] {
  return examined.flatMap(({ endpoint, clockSkewMs }) => {
    if (clockSkewMs === undefined || Math.abs(clockSkewMs) <= SKEW_MS_MAX) return [];
    const seconds = Math.round(Math.abs(clockSkewMs) / 1_000);
    const text = `the clock on ${endpoint} is ${seconds} s ${clockSkewMs > 0 ? 'ahead of' : 'behind'} the local clock`;
    return [warningFinding(text, 'Certificates and signed tokens depend on accurate clocks. Run NTP on all hosts.')];
  });
}

function checkApplyLag(report: ClusterReport): DiagnosticFinding[] {
  return listReachableEndpoints(report).flatMap(({ endpoint, status }) => {
    const lag = status.raftIndex - status.raftAppliedIndex;
    const found: DiagnosticFinding[] = [];
    if (lag > APPLY_LAG_MAX) {
      found.push(
        warningFinding(
          `${endpoint} has a backlog of ${lag} unapplied entries`,
          'Check whether its disk or CPU is overloaded.',
        ),
      );
    }
    for (const text of status.errors) {
      if (/no leader|alarm/.test(text)) continue;
      found.push(warningFinding(`${endpoint} reports: ${text}`, "Check the member's log."));
    }
    return found;
  });
}
