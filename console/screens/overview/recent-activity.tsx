/**
 * Recent changes by users, with their propagation to rendered files and an undo action. Automated changes have a
 * separate page.
 */
import type { JSX } from 'preact';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { PAUSE_NAME, RELEASES_PREFIX } from '../../../model/releases/prefixes.ts';
import { parseNodeDrainKey } from '../../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { KeyName } from '../../components/name.tsx';
import { findCause } from '../../fleet/causes.ts';
import { changesState, isRelease, type RecordedChange, userChanges } from '../../fleet/changes.ts';
import { type Difference, lookupDifference } from '../../fleet/differences.ts';
import { openUndo } from '../../fleet/lazy-undo.tsx';
import { quorum } from '../../fleet/members.ts';
import { usePausedChanges } from '../../fleet/paused-changes.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { formatAuthorName, problems } from '../../fleet/problems.ts';
import { describePropagation } from '../../fleet/propagation.ts';
import { buildHref } from '../../routing/route.ts';
import { type Bytes, escapeInvisible, fromText, toDisplayText } from '../../store/bytes.ts';
import { mayRead, mayWriteKey } from '../../store/permissions.ts';
import { formatClockTime, formatTimeSpan } from '../../text/quantities.ts';
import { language, pluralize, t } from '../../text/text.ts';
import './recent-activity.css';

const SHOWN_CHANGES_MAX = 20;

export function RecentActivity(): JSX.Element {
  const { visible, newerCount, showNewer, hoverHandlers } = usePausedChanges(userChanges.value);
  const all = visible.slice(0, SHOWN_CHANGES_MAX);
  const days = new Map<string, RecordedChange[]>();
  for (const change of all) {
    const day = formatDay(change.time);
    days.set(day, [...(days.get(day) ?? []), change]);
  }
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
      {all.length === 0 ? <p class="soft">{getEmptyMessage()}</p> : null}
      {[...days].map(([day, changes]) => (
        <section key={day}>
          {day === '' ? null : <h3>{day}</h3>}
          <ul class="log">
            {changes.map((change) => (
              <Entry key={`${change.revision} ${change.key}`} change={change} isNewest={isNewest(change, all)} />
            ))}
          </ul>
        </section>
      ))}
      <p class="more">
        <a href={buildHref('overview', 'changes')}>{t('Show automated changes')}</a>
      </p>
    </aside>
  );
}

const isNewest = (change: RecordedChange, all: readonly RecordedChange[]) =>
  all.find(({ key }) => key === change.key) === change;

function getEmptyMessage(): string {
  if (quorum.value?.accepts === false) return t('Activity is unavailable until the cluster regains quorum.');
  if (changesState.value === 'reading') return '';
  if (changesState.value === 'failed') return t('Failed to load changes.');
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
  readonly change: RecordedChange;
  readonly isNewest: boolean;
}

function Entry({ change, isNewest: canUndo }: EntryProps): JSX.Element {
  const { author, time, reason, claimed } = change;
  // When a key changed several times, the files reflect only the latest change.
  const propagation = canUndo ? describePropagation(change) : undefined;
  const resultingProblem = problems.value.find(
    (problem) => problem.kind === 'service' && findCause(problem)?.change.revision === change.revision,
  );
  const person = formatAuthorName(author);
  return (
    <li>
      <time title={time === undefined ? undefined : formatPastTime(time)}>
        {time === undefined ? '' : formatClockTime(time)}
      </time>
      <span class="what">
        <b title={claimed ? t('{name} (unverified)', { name: author }) : author}>{person}</b>{' '}
        <Subject change={change} />
      </span>
      {canUndo && mayWriteKey(change.key) && !isRelease(change.key) ? (
        <button type="button" class="link" onClick={() => openUndo(change)}>
          {t('Undo…')}
        </button>
      ) : null}
      <ChangeSummary change={change} />
      {reason === '' ? null : <p>{t('“{reason}”', { reason })}</p>}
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

const OVERRIDES_ROOT = fromText(OVERRIDES_PREFIX);

/** Links to the subject of a change: the instance that an operator overrode, a release, or the key. */
function Subject({ change: { key, type, revision } }: { change: RecordedChange }): JSX.Element {
  if (isRelease(key)) {
    const end = key.lastIndexOf('/') + 1;
    const prefix = key.slice(RELEASES_PREFIX.length, end);
    const release = key.slice(end);
    const isPause = release === PAUSE_NAME;
    const name = toDisplayText(prefix.split('/').at(-2) ?? '');
    return (
      <a href={buildHref('releases', prefix, isPause ? undefined : { release })} title={toDisplayText(prefix)}>
        {isPause
          ? t('paused the rollouts of {name}', { name })
          : t('published release {n} of {name}', { n: release, name })}
      </a>
    );
  }
  const node = parseNodeDrainKey(key);
  if (node !== undefined) return <a href={buildHref('nodes')}>{escapeInvisible(node)}</a>;
  const [service = '', ...id] = key.startsWith(OVERRIDES_ROOT) ? key.slice(OVERRIDES_ROOT.length).split('/') : [];
  const to: string =
    service === ''
      ? buildHref('keys', key, type === 'delete' ? { rev: revision } : undefined)
      : buildHref('services', service);
  const name: Bytes = service === '' ? key.split('/').slice(-2).join('/') : `${service} ${id.join('/')}`;
  return (
    <a href={to} title={toDisplayText(key)}>
      <KeyName name={name} />
    </a>
  );
}

function ChangeSummary({ change }: { change: RecordedChange }): JSX.Element | null {
  const difference = isRelease(change.key) ? undefined : lookupDifference(change);
  if (difference === undefined) return null;
  if (change.key.startsWith(OVERRIDES_ROOT)) return <p>{describeOverride(difference)}</p>;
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

export function describeDifference(difference: Difference): string {
  if (difference.kind === 'lines') return pluralize(difference.lines, '{n} line', '{n} lines');
  const texts = {
    new: t('Created'),
    deleted: t('Deleted'),
    same: t('Value unchanged'),
    bytes: t('Binary value changed'),
  };
  return difference.kind === 'setting' ? difference.after : texts[difference.kind];
}

function describeOverride({ override }: Difference): string {
  if (override === undefined) return t('Override removed');
  if (override instanceof InvalidRecord) return t('Invalid override: {reason}', { reason: override.reason });
  if (override.state === undefined) return t('Override updated');
  return override.state === 'draining' ? t('Drained') : t('In maintenance');
}
