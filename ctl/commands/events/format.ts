/** Formats events as lines for a terminal, and as JSON. */
import { describeDetail, describeEvent } from '../../../model/events/event-text.ts';
import {
  type TimelineAuthor,
  isProblemEvent,
  isUserEvent,
  type TimelineChange,
  type TimelineEvent,
} from '../../../model/events/event.ts';
import { formatAuthor, formatTokenNote } from '../../output/author.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatShortTime } from '../../output/time.ts';
import { wrapText } from '../../output/wrap.ts';

const TEXT_WIDTH_MIN = 30;

/** etcd records no times. */
export const formatMoment = ({ author: { time }, revision }: TimelineChange): string =>
  time === undefined ? `rev ${revision}` : formatShortTime(new Date(time));

export function formatEvent(event: TimelineEvent, width: number): string[] {
  const head = `${formatMoment(event.change).padEnd('00:00:00'.length)} ${isProblemEvent(event) ? '!' : ' '} `;
  const room = Math.max(width - head.length, TEXT_WIDTH_MIN);
  const notes = [describeDetail(event), describeCause(event)].flatMap((note) =>
    wrapText(sanitizeForTerminal(note), room - 2).map((line) => `  ${line}`),
  );
  return [...wrapText(sanitizeForTerminal(describeEvent(event)), room), ...notes].map(
    (line, at) => (at === 0 ? head : ' '.repeat(head.length)) + line,
  );
}

const toKind = ({ isExpiry, claimed, name }: TimelineAuthor) =>
  isExpiry ? 'lease' : claimed ? 'claimed' : name === '' ? 'unknown' : 'user';

/** The author of a report is only the messenger. */
function describeCause(event: TimelineEvent): string {
  const { author } = event.change;
  const { name, reason, token, isExpiry } = author;
  if (isExpiry)
    return event.kind === 'instance-expired' || event.kind === 'node-unreachable' ? '' : 'its lease expired';
  const shown = { time: undefined, name, kind: toKind(author), reason, ...(token && { token }) } as const;
  const who = isUserEvent(event) ? `by ${formatAuthor(shown)} ${formatTokenNote(shown)}`.trim() : '';
  return [who, reason].filter(Boolean).join(': ');
}

export function toEventJson(event: TimelineEvent): object {
  const { kind, change, isSingleWrite: _, laterWrites: _laterWrites, instances, ...fields } = event;
  const { time, name, reason, token } = change.author;
  return {
    time: time === undefined ? null : new Date(time).toISOString(),
    revision: change.revision,
    kind,
    problem: isProblemEvent(event),
    message: describeEvent(event),
    ...fields,
    instances: instances?.map(({ name: service, id, address }) => ({ service, id, address })),
    author: time === undefined ? null : { name: name || undefined, kind: toKind(change.author), token },
    reason: reason || undefined,
  };
}
