/** Derives releases, canaries, pauses, resumes and halts from the records that one transaction wrote. */
import { encodeUtf8 } from '../byte-text.ts';
import { CANARY_NAME } from '../releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX, PAUSE_NAME, RELEASES_PREFIX } from '../releases/prefixes.ts';
import { parseCanary, parseRelease } from '../releases/release.ts';
import { formatResumeKey, parseResumption } from '../rollouts/controls.ts';
import { parseHalt, parseRecordKey } from '../rollouts/records.ts';
import { createEvent, type TimelineChange, type TimelineEvent, toKeyText } from './event.ts';

/** Returns undefined unless the timeline reads the record. `name` is a release number, `halt`, or the key's last part. */
export function parseReleaseKey(bytes: string): { prefix: string; name: string } | undefined {
  const key = toKeyText(bytes);
  const rollout = parseRecordKey(key);
  if (rollout !== undefined) return rollout.section === 'halts' ? { prefix: rollout.prefix, name: 'halt' } : undefined;
  const root = [RELEASES_PREFIX, CONFIGURATIONS_PREFIX].find((each) => key.startsWith(each));
  if (root === undefined) return undefined;
  const end = key.lastIndexOf('/') + 1;
  const [prefix, name] = [key.slice(root.length, end), key.slice(end)];
  const isRead =
    root === RELEASES_PREFIX
      ? /^\d+$/.test(name) || name === PAUSE_NAME || key === formatResumeKey(prefix)
      : name === CANARY_NAME;
  return isRead ? { prefix, name } : undefined;
}

export function listReleaseEvents(transaction: readonly TimelineChange[]): TimelineEvent[] {
  const records = transaction.flatMap((change) => {
    const key = parseReleaseKey(change.key);
    return key === undefined ? [] : { ...key, change };
  });
  const halts = records.flatMap(({ prefix, name, change }) => (name === 'halt' ? readHalt(prefix, change) : []));
  const releases = records.flatMap(({ prefix, name, change }) =>
    /^\d+$/.test(name) ? readRelease(prefix, Number(name), change) : [],
  );
  // A rollback also ends a pause, and a resume writes a record for each nested prefix.
  const controls = records
    .toSorted((a, b) => a.prefix.length - b.prefix.length)
    .flatMap(({ prefix, name, change }) => readControl(prefix, name, change));
  return [...halts, ...(releases.length > 0 ? releases : controls.slice(0, 1))];
}

function readRelease(subject: string, release: number, stored: TimelineChange): TimelineEvent[] {
  const record = parseRelease(encodeUtf8(stored.after ?? ''));
  if (record === undefined) return [];
  const { message, on, again, canary, ended } = record;
  const { author, created } = stored;
  const change = created ? { ...stored, author: { ...author, reason: author.reason || message } } : stored;
  const fields = { subject, release };
  if (ended !== undefined)
    return [createEvent(ended === 'back' ? 'canary-aborted' : 'canary-promoted', change, fields)];
  if (canary !== undefined)
    return [
      createEvent(created ? 'canary-started' : 'canary-changed', change, { ...fields, detail: `${canary} instances` }),
    ];
  // A release that is newer than the stable one, such as an aborted canary, is published again and not restored.
  if (again !== undefined && again <= on)
    return [createEvent('release-rolled-back', change, { ...fields, restored: again })];
  return [createEvent('release-published', change, fields)];
}

function readControl(subject: string, name: string, change: TimelineChange): TimelineEvent[] {
  if (name === PAUSE_NAME)
    return [createEvent(change.type === 'put' ? 'rollout-paused' : 'rollout-resumed', change, { subject })];
  if (name === CANARY_NAME) {
    const release = change.type === 'delete' ? parseCanary(encodeUtf8(change.before ?? ''))?.release : undefined;
    return release === undefined ? [] : [createEvent('canary-aborted', change, { subject, release })];
  }
  if (toKeyText(change.key) !== formatResumeKey(subject) || change.after === undefined) return [];
  const isRestart = parseResumption(change.after).restart !== parseResumption(change.before ?? '').restart;
  return [createEvent(isRestart ? 'rollout-restarted' : 'rollout-resumed', change, { subject })];
}

function readHalt(subject: string, change: TimelineChange): TimelineEvent[] {
  const halt = parseHalt(change.after ?? '');
  if (halt === undefined || halt.pause !== undefined || halt.id === parseHalt(change.before ?? '')?.id) return [];
  return [createEvent('rollout-halted', change, { subject, detail: `${halt.instance} ${halt.reason}` })];
}
