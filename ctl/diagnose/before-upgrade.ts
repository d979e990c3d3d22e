/** Judges whether a cluster can bear that its members are replaced one by one, and tells what the operator needs then. */
import type { Member } from '../../client/index.ts';
import { humanBytes, shortHexId } from '../output/text.ts';
import type { Examination, Examined, Finding } from './findings.ts';

export type Note = Omit<Finding, 'severity'> & { severity: Finding['severity'] | 'note' };

/** Entries that a member may lag behind without being late. */
const LAG_MAX = 1_000;
/** An older snapshot lacks too much of what would be lost. */
const SNAPSHOT_AGE_MS_MAX = 24 * 60 * 60 * 1000;
const HOUR_MS = 60 * 60 * 1000;

export function beforeUpgrade(examination: Examination, nowMs: number = Date.now()): Note[] {
  const members = voters(examination);
  return [
    ...majority(members),
    ...contacts(members),
    ...disks(examination.examined),
    ...snapshot(examination.examined, nowMs),
    ...releases(examination.examined),
  ];
}

interface Voter {
  readonly name: string;
  readonly id: string;
  /** Undefined: it cannot serve. */
  readonly working: Examined | undefined;
}

function voters({ members, examined }: Examination): Voter[] {
  const newest = Math.max(0, ...examined.map(({ status }) => status?.raftIndex ?? 0));
  const works = ({ status, readProblem }: Examined) =>
    readProblem === undefined && status?.leader !== 0n && newest - (status?.raftAppliedIndex ?? 0) <= LAG_MAX;
  const serving = (member: Member) =>
    examined.find((one) => one.status?.header?.member_id === member.ID && works(one)) ?? undefined;
  return members
    .filter(({ isLearner }) => !isLearner)
    .map((member) => ({
      name: member.name || shortHexId(member.ID),
      id: member.ID.toString(16),
      working: serving(member),
    }));
}

/** While one member is away, the others must still be a majority. */
function majority(all: readonly Voter[]): Note[] {
  const absent = all.filter(({ working }) => working === undefined).map(({ name }) => name);
  const needed = Math.floor(all.length / 2) + 1;
  if (all.length - absent.length - 1 >= needed) return [];
  if (absent.length > 0) {
    const text = `${absent.join(', ')} cannot serve, so no majority is left while another member restarts`;
    return [{ severity: 'wrong', text, remedy: 'Wait until all members work and have caught up.' }];
  }
  if (all.length === 0 || all.length > 2) return [];
  const text = `a cluster of ${all.length} accepts no writes while a member restarts`;
  return [{ severity: 'warning', text, remedy: 'Clients wait meanwhile. With three members, they notice nothing.' }];
}

function contacts(all: readonly Voter[]): Note[] {
  return all.flatMap(({ name, working }) => {
    const connected = working?.reserves?.connected;
    // Without metrics, nobody knows.
    if (connected === undefined || connected.size === 0) return [];
    const missing = all.filter((one) => one.name !== name && one.working !== undefined && !connected.has(one.id));
    if (missing.length === 0) return [];
    const text = `${name} has no connection to ${missing.map((one) => one.name).join(', ')}`;
    return [{ severity: 'wrong', text, remedy: 'Check the peer URLs, and the network between these machines.' }];
  });
}

/** A member that has missed too much gets the whole state, beside its own. */
function disks(examined: readonly Examined[]): Note[] {
  return examined.flatMap(({ endpoint, reserves }) => {
    const { diskFreeBytes, databaseBytes = 0 } = reserves ?? {};
    if (diskFreeBytes === undefined || diskFreeBytes > databaseBytes) return [];
    const text = `${endpoint} has ${humanBytes(diskFreeBytes)} free on its disk, less than its database of ${humanBytes(databaseBytes)}`;
    const remedy = 'Free some space: after a long absence, a member receives the whole state beside its own.';
    return [{ severity: 'wrong', text, remedy }];
  });
}

function snapshot(examined: readonly Examined[], nowMs: number): Note[] {
  const times = examined.flatMap(({ reserves }) => reserves?.snapshotAtMs ?? []);
  const newest = Math.max(0, ...times);
  const remedy = 'Save one: rosterctl snapshot save FILE.';
  if (times.length === 0) return [{ severity: 'warning', text: 'it is unknown when a snapshot was saved', remedy }];
  if (newest === 0) {
    return [{ severity: 'warning', text: 'no snapshot was saved since the members started', remedy }];
  }
  const hours = Math.floor((nowMs - newest) / HOUR_MS);
  const text = `the last snapshot was saved ${hours < 1 ? 'within the last hour' : `${hours} h ago`}`;
  if (nowMs - newest > SNAPSHOT_AGE_MS_MAX) return [{ severity: 'warning', text, remedy }];
  return [{ severity: 'note', text, remedy: '' }];
}

/** What runs, what all members can do, and the way back. */
function releases(examined: readonly Examined[]): Note[] {
  const known = examined.flatMap(({ release }) => release?.replace('Roster ', '') ?? []);
  const running = [...new Set(known)].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  if (running.length === 0) {
    const remedy = 'One minor version back, with rosterctl downgrade since etcd 3.6; else restore a snapshot.';
    return [{ severity: 'note', text: 'the members are those of etcd, which has its own way back', remedy }];
  }
  const agreed = examined.map(({ status }) => status?.roster?.clusterRelease).find((release) => release !== undefined);
  const used = agreed === undefined ? '' : `, and use the features of ${agreed || '0.1.0'}`;
  const [oldest] = running;
  return [
    { severity: 'note', text: `the members run Roster ${running.join(' and ')}${used}`, remedy: '' },
    {
      severity: 'note',
      text: `the way back leads to ${oldest}, one member after the other, with the same data`,
      remedy: `When all members have the new release, it begins with rosterctl downgrade enable ${oldest}.`,
    },
  ];
}
