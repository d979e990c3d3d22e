/** The parts of an event that Recent activity and a service's page have in common. */
import type { JSX } from 'preact';
import { describeDetail, describeEvent } from '../../model/events/event-text.ts';
import { isUserEvent, type TimelineEvent } from '../../model/events/event.ts';
import { PUBLISHED_PREFIX } from '../../model/renderer-report.ts';
import { buildHref } from '../routing/route.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { formatList, t } from '../text/text.ts';
import { formatPastTime } from './phrase.ts';
import { formatAuthorName } from './problems.ts';
import type { LiveTimeline } from './timeline.ts';

export function EventLink({ event }: { event: TimelineEvent }): JSX.Element {
  const text = escapeInvisible(describeEvent(event, t));
  const href = findHref(event);
  return href === undefined ? <span>{text}</span> : <a href={href}>{text}</a>;
}

function findHref({ kind, change, instances, nodes = [], service, subject = '', release }: TimelineEvent) {
  if (kind.startsWith('keys-'))
    return buildHref('keys', change.key, change.type === 'delete' ? { rev: change.revision } : undefined);
  if (release !== undefined) return buildHref('releases', fromText(subject), { release });
  if (kind.startsWith('rollout-')) return buildHref('releases', fromText(subject));
  if (change.key.startsWith(PUBLISHED_PREFIX)) return buildHref('files');
  const names = new Set(service === undefined ? instances?.map(({ name }) => name) : [service]);
  if (names.size === 1 && !kind.startsWith('node-')) return buildHref('services', fromText([...names][0]!));
  return nodes.length === 1 ? buildHref('nodes', fromText(nodes[0]!)) : undefined;
}

/** Renders nothing for an automated event, whose author is only the messenger. */
export function EventAuthor({ event }: { event: TimelineEvent }): JSX.Element | null {
  if (!isUserEvent(event)) return null;
  const { name, claimed } = event.change.author;
  return (
    <b class="clip" title={claimed ? t('{name} (unverified)', { name }) : name}>
      {formatAuthorName(name)}
    </b>
  );
}

/** Returns the event's detail and the reason that its author gave, if there are any. */
export function listEventNotes(event: TimelineEvent): string[] {
  const { reason } = event.change.author;
  return [describeDetail(event, t), reason && t('“{reason}”', { reason })].filter(Boolean).map(escapeInvisible);
}

/** Says how far back the events reach, and what they lack. */
export function TimelineCoverage({ timeline }: { timeline: LiveTimeline }): JSX.Element | null {
  const { state, startMs, unreadable, omissions } = timeline;
  const name = (source: string): string => escapeInvisible(source) || t('other keys');
  if (state === 'failed') return <p class="warn">{t('Failed to load the latest events.')}</p>;
  const notes = [
    ...(startMs === undefined ? [] : [t('The history reaches back to {time}.', { time: formatPastTime(startMs) })]),
    ...omissions.map(({ source, newest }) =>
      t('Changes to {prefix} up to {time} are left out; use rosterctl events for those.', {
        prefix: name(source),
        time: formatPastTime(newest.author.time ?? 0),
      }),
    ),
  ];
  return (
    <p class="soft coverage">
      {notes.join(' ')}{' '}
      {unreadable.length === 0 ? null : (
        <span title={formatList(unreadable.map(name))}>
          {t('Events in prefixes that you cannot read are not shown.')}
        </span>
      )}
    </p>
  );
}
