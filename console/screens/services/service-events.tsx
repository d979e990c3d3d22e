/** A service's events, newest first, as `rosterctl events SERVICE` prints them. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { identifyEvent, isProblemEvent, type TimelineEvent } from '../../../model/events/event.ts';
import { DifferenceSummary } from '../../fleet/difference-summary.tsx';
import { EventAuthor, EventLink, listEventNotes, TimelineCoverage } from '../../fleet/event-parts.tsx';
import { toRecordedChange } from '../../fleet/history-store.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { useTimeline } from '../../fleet/timeline.ts';
import { t } from '../../text/text.ts';

const EVENTS_PER_PAGE = 12;

export function ServiceEvents({ name }: { name: string }): JSX.Element | null {
  const timeline = useTimeline(name);
  const [limit, setLimit] = useState(EVENTS_PER_PAGE);
  if (timeline.state === 'reading') return null;
  return (
    <section class="part" aria-label={t('Events')}>
      <h2>{t('Events')}</h2>
      <ul class="happened">
        {timeline.events
          .slice(-limit)
          .reverse()
          .map((event) => (
            <Entry key={identifyEvent(event)} event={event} />
          ))}
      </ul>
      {timeline.events.length > limit ? (
        <button type="button" class="link" onClick={() => setLimit(limit + 4 * EVENTS_PER_PAGE)}>
          {t('Show older events')}
        </button>
      ) : null}
      <TimelineCoverage timeline={timeline} />
    </section>
  );
}

function Entry({ event }: { event: TimelineEvent }): JSX.Element {
  const { kind, change, isSingleWrite } = event;
  const { time } = change.author;
  return (
    <li class={isProblemEvent(event) ? 'bad' : undefined}>
      <time>{time === undefined ? '' : formatPastTime(time)}</time>
      <span class="who">
        <EventAuthor event={event} />
      </span>
      <span>
        <EventLink event={event} />{' '}
        {kind === 'keys-changed' && isSingleWrite ? <DifferenceSummary change={toRecordedChange(change)} /> : null}{' '}
        <span class="soft">{listEventNotes(event).join(' ')}</span>
      </span>
    </li>
  );
}
