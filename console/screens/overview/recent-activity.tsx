/**
 * The fleet's timeline, newest first, with each change's propagation to rendered files and an undo action. Routine
 * events, such as registrations, are hidden until the user asks for them.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import {
  identifyEvent,
  isProblemEvent,
  isRoutineEvent,
  isUserEvent,
  type TimelineEvent,
} from '../../../model/events/event.ts';
import { groupBy } from '../../../model/grouping.ts';
import { findCause } from '../../fleet/causes.ts';
import type { RecordedChange } from '../../fleet/changes.ts';
import { type Difference, lookupDifference } from '../../fleet/differences.ts';
import { EventAuthor, EventLink, listEventNotes, TimelineCoverage } from '../../fleet/event-parts.tsx';
import { toRecordedChange } from '../../fleet/history-store.ts';
import { mayUndo, openUndo } from '../../fleet/lazy-undo.tsx';
import { quorum } from '../../fleet/members.ts';
import { usePausedChanges } from '../../fleet/paused-changes.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { problems } from '../../fleet/problems.ts';
import { describePropagation } from '../../fleet/propagation.ts';
import { type LiveTimeline, useTimeline } from '../../fleet/timeline.ts';
import { buildHref } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';
import { mayRead } from '../../store/permissions.ts';
import { formatClockTime, formatTimeSpan } from '../../text/quantities.ts';
import { language, pluralize, t } from '../../text/text.ts';
import './recent-activity.css';

const EVENTS_PER_PAGE = 20;

export function RecentActivity(): JSX.Element {
  const timeline = useTimeline();
  const [showsRoutine, setShowsRoutine] = useState(false);
  const [limit, setLimit] = useState(EVENTS_PER_PAGE);
  const { visible, newerCount, showNewer, hoverHandlers } = usePausedChanges(
    timeline.events
      .filter((event) => showsRoutine || !isRoutineEvent(event))
      .map((event) => ({ event, revision: event.change.revision }))
      .reverse(),
  );
  const shown = visible.slice(0, limit).map(({ event }) => event);
  return (
    <aside class="people" aria-labelledby="people" {...hoverHandlers}>
      <div class="top">
        <h2 id="people">{t('Recent activity')}</h2>
        {newerCount === 0 ? null : (
          <button type="button" class="link" onClick={showNewer}>
            {pluralize(newerCount, 'Show {n} new change', 'Show {n} new changes')}
          </button>
        )}
      </div>
      <label class="soft routine">
        <input
          type="checkbox"
          checked={showsRoutine}
          onChange={() => {
            setShowsRoutine(!showsRoutine);
            hoverHandlers.onMouseLeave();
          }}
        />{' '}
        {t('Include routine events')}
      </label>
      {shown.length === 0 ? <p class="soft">{getEmptyMessage(timeline)}</p> : null}
      {[...groupBy(shown, ({ change }) => formatDay(change.author.time))].map(([day, events]) => (
        <section key={day}>
          {day === '' ? null : <h3>{day}</h3>}
          <ul class="log">
            {events.map((event) => (
              <Entry key={identifyEvent(event)} event={event} isNewest={isNewest(event, shown)} />
            ))}
          </ul>
        </section>
      ))}
      <div class="more">
        {visible.length > limit ? (
          <button type="button" class="link" onClick={() => setLimit(limit + 2 * EVENTS_PER_PAGE)}>
            {t('Show older events')}
          </button>
        ) : null}
        <TimelineCoverage timeline={timeline} />
        <a href={buildHref('overview', 'changes')}>{t('Show automated changes')}</a>
      </div>
    </aside>
  );
}

/** Whether no later event in the list has written the event's key. */
function isNewest(event: TimelineEvent, all: readonly TimelineEvent[]): boolean {
  const { key, revision } = event.change;
  return !all.some(
    ({ change, keys = [] }) => change.revision > revision && (change.key === key || keys.map(fromText).includes(key)),
  );
}

function getEmptyMessage({ state }: LiveTimeline): string {
  if (quorum.value?.accepts === false) return t('Activity is unavailable until the cluster regains quorum.');
  if (state !== 'ready') return '';
  return mayRead('') ? t('No user activity yet.') : t('No user activity in the prefixes that you can read.');
}

/** Returns an empty string for today. */
function formatDay(time = 0): string {
  const day = (ms: number) => new Date(ms).toDateString();
  const now = Date.now();
  if (day(time) === day(now)) return '';
  if (day(time) === day(now - 86_400_000)) return t('Yesterday');
  return new Date(time).toLocaleDateString(language.value, { weekday: 'long', day: 'numeric', month: 'short' });
}

interface EntryProps {
  readonly event: TimelineEvent;
  readonly isNewest: boolean;
}

function Entry({ event, isNewest }: EntryProps): JSX.Element {
  const { kind, isSingleWrite = false } = event;
  const change = toRecordedChange(event.change);
  const { time } = change;
  const isByUser = isUserEvent(event);
  // When a key changed several times, the files reflect only the latest change.
  const propagation = isByUser && isNewest ? describePropagation(change) : undefined;
  const resultingProblem = problems.value.find(
    (problem) => isByUser && problem.kind === 'service' && findCause(problem)?.change.revision === change.revision,
  );
  return (
    <li>
      <time title={time === undefined ? undefined : formatPastTime(time)}>
        {time === undefined ? '' : formatClockTime(time)}
      </time>
      <span class={isProblemEvent(event) ? 'what problem' : 'what'}>
        <EventAuthor event={event} /> <EventLink event={event} />
      </span>
      {isByUser && isNewest && isSingleWrite && mayUndo(change.key) ? (
        <button type="button" class="link" onClick={() => openUndo(change)}>
          {t('Undo…')}
        </button>
      ) : null}
      {kind === 'keys-changed' && isSingleWrite ? <ChangeSummary change={change} /> : null}
      {listEventNotes(event).map((note) => (
        <p key={note}>{note}</p>
      ))}
      {propagation === undefined ? null : (
        <p class={propagation.state === 'go' ? 'way' : propagation.state === 'bad' ? 'bad' : ''}>{propagation.text}</p>
      )}
      {resultingProblem?.since === undefined ? null : (
        <p class="bad">
          {t('{gap} later: {what}', {
            gap: formatTimeSpan(resultingProblem.since - time!),
            what: resultingProblem.title,
          })}
        </p>
      )}
    </li>
  );
}

function ChangeSummary({ change }: { change: RecordedChange }): JSX.Element | null {
  const difference = lookupDifference(change);
  if (difference === undefined) return null;
  if (difference.kind !== 'setting') return <p>{describeDifference(difference)}</p>;
  const { name, before, after } = difference;
  return (
    <p>
      {name === '' ? null : <code>{name} </code>}
      <code>
        <del class="was">{before}</del>
      </code>{' '}
      <code>{after}</code>
    </p>
  );
}

function describeDifference(difference: Difference): string {
  if (difference.kind === 'lines') return pluralize(difference.lines, '{n} line', '{n} lines');
  const texts = {
    new: t('Created'),
    deleted: t('Deleted'),
    same: t('Value unchanged'),
    bytes: t('Binary value changed'),
  };
  return difference.kind === 'setting' ? difference.after : texts[difference.kind];
}
