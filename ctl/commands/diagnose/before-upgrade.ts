/**
 * Checks whether a cluster can tolerate a rolling upgrade, and reports what the operator needs to know before starting.
 */
import type { Member } from '../../../client/index.ts';
import { formatShortHexId, humanizeBytes } from '../../output/text.ts';
import type { ClusterReport, DiagnosticFinding, EndpointReport } from './findings.ts';

export type Note = Omit<DiagnosticFinding, 'severity'> & { severity: DiagnosticFinding['severity'] | 'note' };

/** Maximum number of entries a member can lag and still count as caught up. */
const LAG_MAX = 1_000;
/** Above this fraction of its quota, a member without a retention setting drops history. */
const HISTORY_DROP_RATIO = 0.9;
/** Less history than this fraction of the quota is never dropped. */
const HISTORY_RATIO_MIN = 0.05;
/** Restoring an older snapshot would lose too much data. */
export const SNAPSHOT_AGE_MS_MAX = 24 * 60 * 60 * 1000;
export const HOUR_MS = 60 * 60 * 1000;

export function checkUpgradeReadiness(report: ClusterReport, nowMs: number = Date.now()): Note[] {
  const members = listVoters(report);
  return [
    ...checkQuorum(members),
    ...checkPeerConnectivity(members),
    ...checkDiskSpace(report.examined),
    ...checkHistory(report.examined),
    ...checkSnapshotAge(report.examined, nowMs),
    ...describeVersions(report.examined),
  ];
}

interface Voter {
  readonly name: string;
  readonly id: string;
  /** Undefined if the member cannot serve requests. */
  readonly working: EndpointReport | undefined;
}

function listVoters({ members, examined }: ClusterReport): Voter[] {
  const newest = Math.max(0, ...examined.map(({ status }) => status?.raftIndex ?? 0));
  const isHealthy = ({ status, readError }: EndpointReport) =>
    readError === undefined && status?.leader !== 0n && newest - (status?.raftAppliedIndex ?? 0) <= LAG_MAX;
  const findHealthyEndpoint = (member: Member) =>
    examined.find((one) => one.status?.header?.member_id === member.ID && isHealthy(one)) ?? undefined;
  return members
    .filter(({ isLearner }) => !isLearner)
    .map((member) => ({
      name: member.name || formatShortHexId(member.ID),
      id: member.ID.toString(16),
      working: findHealthyEndpoint(member),
    }));
}

/** The cluster must keep quorum while one member restarts. */
function checkQuorum(voters: readonly Voter[]): Note[] {
  const unavailable = voters.filter(({ working }) => working === undefined).map(({ name }) => name);
  const needed = Math.floor(voters.length / 2) + 1;
  if (voters.length - unavailable.length - 1 >= needed) return [];
  if (unavailable.length > 0) {
    const text = `restarting another member would lose quorum (unavailable: ${unavailable.join(', ')})`;
    return [{ severity: 'wrong', text, remedy: 'Wait until all members are healthy and caught up.' }];
  }
  if (voters.length === 0 || voters.length > 2) return [];
  const text = `a ${voters.length}-member cluster cannot accept writes while a member restarts`;
  return [
    {
      severity: 'warning',
      text,
      remedy: 'Writes are unavailable during each restart. Use three members to avoid downtime.',
    },
  ];
}

function checkPeerConnectivity(voters: readonly Voter[]): Note[] {
  return voters.flatMap(({ name, working }) => {
    const connected = working?.readiness?.connected;
    // Connectivity is unknown without metrics.
    if (connected === undefined || connected.size === 0) return [];
    const missing = voters.filter(
      (peer) => peer.name !== name && peer.working !== undefined && !connected.has(peer.id),
    );
    if (missing.length === 0) return [];
    const text = `${name} is not connected to ${missing.map((peer) => peer.name).join(', ')}`;
    return [{ severity: 'wrong', text, remedy: 'Check the peer URLs and the network between these hosts.' }];
  });
}

/** A member that falls too far behind receives a full snapshot, which must fit on disk next to its current database. */
function checkDiskSpace(examined: readonly EndpointReport[]): Note[] {
  return examined.flatMap(({ endpoint, readiness }) => {
    const { diskFreeBytes, databaseBytes = 0 } = readiness ?? {};
    if (diskFreeBytes === undefined || diskFreeBytes > databaseBytes) return [];
    const text = `${endpoint} has ${humanizeBytes(diskFreeBytes)} of free disk space, less than its database size (${humanizeBytes(databaseBytes)})`;
    const remedy = 'Free up disk space. A member that falls far behind needs room for a second copy of the database.';
    return [{ severity: 'wrong', text, remedy }];
  });
}

function checkHistory(examined: readonly EndpointReport[]): Note[] {
  return examined.flatMap(({ endpoint, status, readiness }) => {
    if (status === undefined || status.dbSizeQuota <= 0) return [];
    const ratio = status.dbSizeInUse / status.dbSizeQuota;
    const historyRatio = (readiness?.unboundedHistoryBytes ?? 0) / status.dbSizeQuota;
    if (ratio <= HISTORY_DROP_RATIO || historyRatio < HISTORY_RATIO_MIN) return [];
    const text = `${endpoint} is using ${Math.floor(ratio * 100)}% of its quota and has no history retention, so it will drop its oldest history after the upgrade`;
    const remedy =
      'To keep the history, raise --quota-backend-bytes. A member with an explicit --auto-compaction-retention 0 keeps it too, but rejects writes when it is full.';
    return [{ severity: 'warning', text, remedy }];
  });
}

function checkSnapshotAge(examined: readonly EndpointReport[], nowMs: number): Note[] {
  const times = examined.flatMap(({ readiness }) =>
    [readiness?.snapshotAtMs ?? [], readiness?.backupAtMs ?? []].flat(),
  );
  const newest = Math.max(0, ...times);
  const remedy = 'Run rosterctl snapshot save FILE.';
  if (times.length === 0)
    return [{ severity: 'warning', text: 'cannot determine when the last snapshot was saved', remedy }];
  if (newest === 0) {
    return [{ severity: 'warning', text: 'no snapshot has been saved since the members started', remedy }];
  }
  const hours = Math.floor((nowMs - newest) / HOUR_MS);
  const text = `the last snapshot was saved ${hours < 1 ? 'within the last hour' : `${hours} h ago`}`;
  if (nowMs - newest > SNAPSHOT_AGE_MS_MAX) return [{ severity: 'warning', text, remedy }];
  return [{ severity: 'note', text, remedy: '' }];
}

/** Reports the running versions, the feature set that all members support, and the downgrade path. */
function describeVersions(examined: readonly EndpointReport[]): Note[] {
  const known = examined.flatMap(({ release }) => release?.replace('Roster ', '') ?? []);
  const running = [...new Set(known)].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  if (running.length === 0) {
    const remedy =
      'On etcd 3.6 or later, use rosterctl downgrade to return to the previous minor version. Otherwise, restore a snapshot.';
    return [{ severity: 'note', text: 'the cluster is running etcd, which has its own downgrade procedure', remedy }];
  }
  const clusterVersion = examined
    .map(({ status }) => status?.roster?.clusterRelease)
    .find((release) => release !== undefined);
  const featureSet = clusterVersion ? ` with the ${clusterVersion} feature set` : '';
  const [oldest] = running;
  return [
    { severity: 'note', text: `the cluster is running Roster ${running.join(' and ')}${featureSet}`, remedy: '' },
    {
      severity: 'note',
      text: `after the upgrade, you can downgrade to ${oldest} one member at a time and keep your data`,
      remedy: `If every member has already been upgraded, first run rosterctl downgrade enable ${oldest}.`,
    },
  ];
}
