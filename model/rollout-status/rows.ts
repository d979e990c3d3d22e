/**
 * Answers "who runs what?" with one row per instance. The commands and the console only summarize these rows.
 * unreported.ts adds those of registered instances without a report.
 */
import { groupBy } from '../grouping.ts';
import { findDrift } from '../releases/plan.ts';
import type { Configuration } from '../releases/reader.ts';
import { isInSync, type Subscriber } from '../releases/subscribers.ts';
import { matchesStamps, type Stamps } from '../rollouts/change.ts';
import type { GroupProgress, MemberRecord, ReportedHalt } from '../rollouts/progress.ts';
import type { Crash, RolloutMember } from '../rollouts/records.ts';

const STATES_BY_CAUSE = {
  confirmed: 'updated',
  /** The reload was sent, but nothing shows that the program has accepted it. */
  unconfirmed: 'unconfirmed',
  restarting: 'updating',
  behind: 'waiting',
  /** It is next, but too few other instances are serving. */
  blocked: 'waiting',
  halted: 'failed',
  rejected: 'failed',
  unhealthy: 'failed',
  crashing: 'failed',
  /** The registration has expired, but a reader may still send traffic. */
  held: 'unreachable',
  expired: 'unreachable',
  /** Registered without a report, although other instances of its service report. */
  missing: 'unreachable',
  /** Registered without a report. It may report under another name, or not at all. */
  silent: 'unknown',
  /** The keys differ from the release, and the instance reports only releases. */
  drift: 'unknown',
} as const;

export type RowCause = keyof typeof STATES_BY_CAUSE;
export type RowState = (typeof STATES_BY_CAUSE)[RowCause];

export interface Row {
  /** Processes can share a name. */
  readonly name: string;
  readonly state: RowState;
  readonly cause: RowCause;
  /** Shared by all rows with this name. */
  readonly subscriber?: Subscriber | undefined;
  readonly group?: GroupProgress;
  readonly member?: RolloutMember;
  /** The halts that the instance has caused. */
  readonly halts?: readonly ReportedHalt[];
  readonly crash?: Crash;
}

/** The values that the instances should run. Each subscriber also knows the release that it is due. */
interface Target {
  /** The stamps of the ranges that the members read. If undefined, members are assumed to have read the newest values. */
  readonly stamps: Stamps | undefined;
  readonly hasDrift: boolean;
}

export interface Reports {
  readonly subscribers: readonly Subscriber[];
  readonly groups: readonly GroupProgress[];
}

export const hasUnreleasedValues = (configuration: Configuration): boolean =>
  configuration.kind === 'unreleased' || findDrift(configuration).length > 0;

export const createRow = (name: string, cause: RowCause): Row => ({ name, state: STATES_BY_CAUSE[cause], cause });

/** Whether the instance has nothing left to do. */
export const isFinished = ({ state }: Row): boolean => state === 'updated' || state === 'unconfirmed';

export function listRows(target: Target, { subscribers, groups }: Reports): Row[] {
  const byName = new Map(subscribers.map((subscriber) => [subscriber.name, subscriber]));
  const busy = new Set(
    groups.flatMap(({ members }) => members.flatMap(({ instance, state }) => (state === 'current' ? [] : instance))),
  );
  const paced = groups.flatMap((group) => {
    const failures = group.halts.filter(({ pause }) => pause === undefined);
    const halts = groupBy(failures, ({ instance }) => instance);
    const crashes = new Map(group.crashes.map((crash) => [crash.instance, crash]));
    const recordsByProcess = groupBy(group.records, ({ processKey }) => processKey);
    const createGroupRow = (name: string, cause: RowCause): Row => {
      const [own, crash] = [halts.get(name), crashes.get(name)];
      halts.delete(name);
      crashes.delete(name);
      return { ...createRow(name, cause), group, ...(own && { halts: own }), ...(crash && { crash }) };
    };
    const classify = (member: MemberRecord): RowCause => {
      const { instance: name, processKey, state } = member;
      // The instance that has caused a halt can still run a canary.
      if (halts.has(name) && state === 'halted') return 'halted';
      if (crashes.has(name)) return 'crashing';
      const records = recordsByProcess.get(processKey) ?? [member];
      const cause = classifyMember(target, records, byName.get(name), busy.has(name));
      const awaitsRestart = member.restart !== undefined && member.restart !== (group.restart ?? member.restart);
      return awaitsRestart && isFinished(createRow(name, cause)) ? 'behind' : cause;
    };
    return [
      ...group.members.map((member) => ({
        ...createGroupRow(member.instance, classify(member)),
        subscriber: byName.get(member.instance),
        member,
      })),
      // Halts and crashes outlive the process that caused them.
      ...[...halts.keys()].map((name) => createGroupRow(name, 'halted')),
      ...[...crashes.keys()].map((name) => createGroupRow(name, 'crashing')),
    ];
  });
  const listed = new Set(paced.map(({ name }) => name));
  const unpaced = subscribers.filter(({ name }) => !listed.has(name));
  return [
    ...paced,
    ...unpaced.map((subscriber) => ({
      ...createRow(subscriber.name, classifyUnpaced(target, subscriber)),
      subscriber,
    })),
  ];
}

/** `records` are those of one process. `isBusy` means that a process with its name is taking part in a rollout. */
function classifyMember(
  { stamps }: Target,
  records: readonly RolloutMember[],
  subscriber: Subscriber | undefined,
  isBusy: boolean,
): RowCause {
  const hasRead = ({ stamps: own, release }: RolloutMember): boolean =>
    (stamps === undefined ||
      (Object.keys(own).some((range) => Object.hasOwn(stamps, range)) && matchesStamps(own, stamps))) &&
    (release === undefined || (subscriber?.due ?? release) === release);
  // A report still shows an earlier attempt's rejection while the instance tries again.
  if (subscriber !== undefined && hasRejected(subscriber) && !isBusy) return 'rejected';
  if (records.some(({ state }) => state === 'restarting' || state === 'starting')) return 'restarting';
  if (records.some((record) => record.state === 'unhealthy' && hasRead(record))) return 'unhealthy';
  if (records.some(({ shortage }) => shortage !== undefined)) return 'blocked';
  if (!records.every((record) => record.state === 'current' && hasRead(record))) return 'behind';
  if (subscriber !== undefined && !isInSync(subscriber)) return 'behind';
  return subscriber?.isUnconfirmed ? 'unconfirmed' : 'confirmed';
}

function classifyUnpaced({ hasDrift }: Target, subscriber: Subscriber): RowCause {
  if (hasRejected(subscriber)) return 'rejected';
  if (!isInSync(subscriber)) return 'behind';
  if (hasDrift) return 'drift';
  return subscriber.isUnconfirmed ? 'unconfirmed' : 'confirmed';
}

const hasRejected = ({ rejection, due }: Subscriber): boolean => rejection?.release === due;
