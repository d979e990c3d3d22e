/** The input and the output of the timeline: changes from the store's history, and the events that they amount to. */
import { type ByteText, decodeUtf8 } from '../byte-text.ts';
import { groupBy } from '../grouping.ts';
import { isUserChange, type RecordedAuthor } from '../records/authors.ts';
import type { InstanceName } from '../services/instance.ts';

export interface TimelineAuthor extends RecordedAuthor {
  /** Unix milliseconds. Undefined on etcd, which records nothing about an author. */
  readonly time: number | undefined;
  /** Whether the change is the expiry of a lease. */
  readonly isExpiry: boolean;
  readonly reason: string;
  readonly token?: string | undefined;
}

export interface TimelineChange {
  readonly type: 'put' | 'delete';
  readonly key: ByteText;
  readonly revision: number;
  readonly created: boolean;
  readonly author: TimelineAuthor;
  /** The values are read only for Roster's own records. */
  readonly before?: string | undefined;
  readonly after?: string | undefined;
  /** For the deletion of an instance on etcd: whether it still had a hold marker, which shows that it expired. */
  readonly wasMarked?: boolean | undefined;
}

/** Each kind of event, and whether it reports something that went wrong. */
const IS_PROBLEM = {
  'instance-registered': false,
  'instance-starting': false,
  'instance-healthy': false,
  'instance-unhealthy': true,
  'instance-recovered': false,
  'instance-withdrawn': false,
  'instance-returned': false,
  'instance-changed': false,
  'instance-stopped': false,
  'instance-crashed': true,
  'instance-expired': true,
  'instance-left': false,
  'instances-forgotten': false,
  'service-forgotten': false,
  drained: false,
  maintenance: false,
  resumed: false,
  'weight-set': false,
  'weight-reset': false,
  'override-invalid': true,
  'node-drained': false,
  'node-resumed': false,
  'node-unreachable': true,
  'node-reachable': false,
  'release-published': false,
  'release-rolled-back': false,
  'canary-started': false,
  'canary-changed': false,
  'canary-promoted': false,
  'canary-aborted': false,
  'rollout-paused': false,
  'rollout-resumed': false,
  'rollout-restarted': false,
  'rollout-halted': true,
  'analysis-accepted': false,
  'analysis-rejected': true,
  'analysis-not-judged': false,
  'finding-started': true,
  'finding-ended': false,
  'route-problem': true,
  'route-recovered': false,
  'route-emptied': false,
  'route-removed': false,
  'route-moved': false,
  'renderer-started': false,
  'renderer-stopped': false,
  'renderer-problem': true,
  'file-failed': true,
  'file-recovered': false,
  'certificate-issued': false,
  'certificate-imported': false,
  'certificate-deleted': false,
  'certificate-problem': true,
  'certificate-recovered': false,
  'keys-created': false,
  'keys-changed': false,
  'keys-deleted': false,
} as const;

export type EventKind = keyof typeof IS_PROBLEM;

export interface EventInstance extends InstanceName {
  readonly address?: string | undefined;
}

export interface EventFields {
  readonly instances?: readonly EventInstance[];
  readonly nodes?: readonly string[];
  /** The service of a route, a finding or forgotten instances. */
  readonly service?: string;
  /** The service that had a route before it was moved. */
  readonly previousService?: string;
  /** A configuration's prefix, a route, a file's path or a certificate's names. */
  readonly subject?: string;
  readonly release?: number;
  /** The release that a rollback restored. */
  readonly restored?: number;
  readonly weight?: number;
  /** The user keys that were written. Their values are never part of an event. */
  readonly keys?: readonly string[];
  /** How often an automated client repeated the write. */
  readonly repeats?: number;
  /** One line that may contain text from users, checks and proxies. */
  readonly detail?: string | undefined;
}

export interface TimelineEvent extends EventFields {
  readonly kind: EventKind;
  /** The first change of the action, which has its revision, time and author. */
  readonly change: TimelineChange;
  /** The changes that were joined with `change`, in any order. */
  readonly laterWrites?: readonly TimelineChange[];
  /** Set if the action consists of `change` alone, so that reverting that key undoes all of it. */
  readonly isSingleWrite?: boolean;
}

const DETAIL_LENGTH_MAX = 300;
/** The separate writes of one action, such as an instance and its failure record, are at most this far apart. */
export const WRITE_GAP_MS = 5_000;

export function createEvent(kind: EventKind, change: TimelineChange, fields: EventFields = {}): TimelineEvent {
  const line = (fields.detail ?? '').replace(/\s+/g, ' ').trim();
  const detail = line.length > DETAIL_LENGTH_MAX ? `${line.slice(0, DETAIL_LENGTH_MAX - 3)}...` : line;
  return { kind, change, ...fields, detail: detail || undefined };
}

export const isProblemEvent = ({ kind }: TimelineEvent): boolean => IS_PROBLEM[kind];

/** Users cause these events by writing keys that otherwise hold reports. */
const COMMAND_KINDS: readonly EventKind[] = ['route-moved', 'instances-forgotten', 'service-forgotten'];

/** Applications register under their own names, which does not make that a user's action. */
export const isUserEvent = ({ kind, change: { key, author } }: TimelineEvent): boolean =>
  !kind.startsWith('instance-') &&
  isUserChange(
    COMMAND_KINDS.includes(kind) || (kind.startsWith('certificate-') && key.includes('/imported/')) ? '' : key,
    author,
  );

/** Without its end, a problem would look as if it lasted. Clients notice an emptied route, even if it was intended. */
export const isRoutineEvent = (event: TimelineEvent): boolean =>
  !isUserEvent(event) && !isProblemEvent(event) && !/-(recovered|ended|reachable|aborted|emptied)$/.test(event.kind);

/** Stays the same when later changes are merged into the event. */
export const identifyEvent = ({ kind, change, subject = '', detail = '' }: TimelineEvent): string =>
  `${change.revision} ${kind} ${change.key} ${subject} ${kind === 'renderer-problem' ? detail : ''}`;

/** Without times, only the order of the changes is known, so they count as close. */
export function areClose(a: TimelineChange, b: TimelineChange, gapMs = WRITE_GAP_MS): boolean {
  const [first, second] = [a.author.time, b.author.time];
  return first === undefined || second === undefined || Math.abs(first - second) <= gapMs;
}

export const toKeyText = (key: ByteText): string => decodeUtf8(key) ?? key;

export const byRevision = (a: TimelineEvent, b: TimelineEvent): number => a.change.revision - b.change.revision;

export const listWrites = ({ change, laterWrites = [] }: TimelineEvent): TimelineChange[] => [change, ...laterWrites];

export const findLastWrite = ({ change, laterWrites = [] }: TimelineEvent): TimelineChange =>
  laterWrites.reduce((last, each) => (each.revision > last.revision ? each : last), change);

/** Returns the writes of one event that consists of `first` and `others`. */
export const joinWrites = (
  first: TimelineEvent,
  others: readonly TimelineEvent[],
): Required<Pick<TimelineEvent, 'change' | 'laterWrites'>> => ({
  change: first.change,
  laterWrites: [...(first.laterWrites ?? []), ...others.flatMap(listWrites)],
});

/** Joins the events with the same `selectKey` into one that lists all of their instances. */
export function joinInstances(
  events: readonly TimelineEvent[],
  selectKey: (event: TimelineEvent) => unknown[],
): TimelineEvent[] {
  const groups = groupBy(events, (event) => JSON.stringify(selectKey(event)));
  return [...groups.values()].flatMap((group) =>
    group.slice(0, 1).map((first) => ({
      ...first,
      ...joinWrites(first, group.slice(1)),
      instances: group.flatMap(({ instances = [] }) => instances),
    })),
  );
}

/** Splits `<root><name>/<id>`. */
export function parseInstanceKey(key: ByteText, root: ByteText): InstanceName | undefined {
  const [name, id, extra] = toKeyText(key.slice(root.length)).split('/');
  return key.startsWith(root) && name && id && extra === undefined ? { name, id } : undefined;
}
