/** Turns the store's history into one timeline, with one event for each action. Used by rosterctl and the console. */
import { encodeUtf8 } from '../byte-text.ts';
import { groupBy } from '../grouping.ts';
import { isInternalRecord } from '../records/system-keys.ts';
import { OVERRIDES_PREFIX } from '../services/override.ts';
import {
  areClose,
  byRevision,
  createEvent,
  findLastWrite,
  type TimelineChange,
  type TimelineEvent,
  toKeyText,
} from './event.ts';
import { listForgetEvents } from './forget-events.ts';
import { listInstanceEvents } from './instance-events.ts';
import { listMoveEvents } from './move-events.ts';
import { listOverrideEvents } from './override-events.ts';
import { listReleaseEvents } from './release-events.ts';
import { foldRepeats, isRepeatable, selectRepeats } from './repeats.ts';
import { listReportEvents } from './report-events.ts';

/** `roots` are the layout prefixes, with trailing slashes. Returns the oldest event first. */
export function buildTimeline(history: readonly TimelineChange[], roots: readonly string[]): TimelineEvent[] {
  const changes = history.toSorted((a, b) => a.revision - b.revision || (a.key < b.key ? -1 : 1));
  const transactions = groupBy(changes, ({ revision }) => revision).values();
  const actions = [...transactions].flatMap((transaction) => listActions(transaction, roots));
  const instances = listInstanceEvents(changes, roots, actions);
  const expiries = groupBy(
    instances.filter(({ kind }) => kind === 'instance-expired'),
    ({ nodes }) => nodes?.[0],
  );
  // The expiry of a node's instances already says that the node was lost.
  const reports = listReportEvents(changes).filter(
    ({ kind, nodes, change }) =>
      kind !== 'node-unreachable' || !expiries.get(nodes?.[0])?.some((expiry) => areClose(expiry.change, change)),
  );
  return [...foldRepeats(actions), ...listForgetEvents(changes, roots), ...instances, ...reports].sort(byRevision);
}

/** Keeps the events that have a write at revision `first` or later. Of repeated writes, only those count. */
export function selectPeriod(events: readonly TimelineEvent[], first: number): TimelineEvent[] {
  return events
    .filter((event) => findLastWrite(event).revision >= first)
    .flatMap((event) =>
      isRepeatable(event) && event.change.revision < first ? (selectRepeats(event, first) ?? []) : event,
    )
    .sort(byRevision);
}

function listActions(transaction: readonly TimelineChange[], roots: readonly string[]): TimelineEvent[] {
  // Agents also write other layouts, which only repeat what the instance events say.
  let writes = transaction.filter(
    ({ key, author }) =>
      !isInternalRecord(key) && ![OVERRIDES_PREFIX, ...roots].some((root) => key.startsWith(root)) && !author.automated,
  );
  const releases = listReleaseEvents(transaction).map((event) => {
    if (event.release === undefined) return event;
    const isOwn = ({ key }: TimelineChange): boolean => key.startsWith(encodeUtf8(event.subject ?? ''));
    const keys = writes.filter(isOwn).map(({ key }) => toKeyText(key));
    writes = writes.filter((write) => !isOwn(write));
    return { ...event, keys };
  });
  const edits = [...listOverrideEvents(transaction), ...listKeyEvents(writes)];
  // A node's drain also covers the instances that have no override, and its undo needs the checks of a drain.
  const isSingleWrite = transaction.length === 1 && edits.length === 1 && !edits[0]?.kind.startsWith('node-');
  return [...releases, ...listMoveEvents(transaction), ...edits.map((event) => ({ ...event, isSingleWrite }))];
}

function listKeyEvents(writes: readonly TimelineChange[]): TimelineEvent[] {
  const [first] = writes;
  if (first === undefined) return [];
  const isDeletion = writes.every(({ type }) => type === 'delete');
  const kind = isDeletion ? 'keys-deleted' : writes.every(({ created }) => created) ? 'keys-created' : 'keys-changed';
  return [createEvent(kind, first, { keys: writes.map(({ key }) => toKeyText(key)) })];
}
