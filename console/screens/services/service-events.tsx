/**
 * A service's events, newest first: health transitions, file failures, edits to the keys that it reads, and operator
 * overrides.
 */
import type { ComponentChildren, JSX } from 'preact';
import { DifferenceSummary } from '../../fleet/difference-summary.tsx';
import { readsService } from '../../fleet/file-details.ts';
import { files, getFileName } from '../../fleet/files.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import { describeFileFailure } from '../../fleet/summaries.ts';
import { buildHref } from '../../routing/route.ts';
import { toDisplayText, toText } from '../../store/bytes.ts';
import { formatTimeSpan } from '../../text/quantities.ts';
import { pluralize, t } from '../../text/text.ts';
import type { FailureChange } from './recoveries.ts';
import type { OverrideTransition, ServiceHistory } from './service-history.ts';

interface ServiceEvent {
  readonly id: string;
  /** Unix time in milliseconds. */
  readonly time: number;
  readonly who: string;
  readonly what: ComponentChildren;
  readonly more?: string;
  readonly isBad?: boolean;
}

const SHOWN_EVENTS_MAX = 12;
/** Health transitions within this window of each other are grouped into one event. */
const GROUPING_WINDOW_MS = 10_000;

export function ServiceEvents({ name, past: history }: { name: string; past: ServiceHistory }): JSX.Element | null {
  const events = [
    ...listHealthEvents(name, history),
    ...listFileFailureEvents(name),
    ...listEditEvents(history),
    ...history.decided.flatMap(toOverrideEvents),
  ]
    .sort((a, b) => b.time - a.time)
    .slice(0, SHOWN_EVENTS_MAX);
  if (events.length === 0) return null;
  return (
    <section class="part">
      <h2>{t('Events')}</h2>
      <ul class="happened">
        {events.map(({ id, time, who, what, more, isBad }) => (
          <li key={id} class={isBad === true ? 'bad' : undefined}>
            <time>{formatPastTime(time)}</time>
            <b class="clip">{who}</b>
            <span>
              {what} {more === undefined || more === '' ? null : <span class="soft">{more}</span>}
            </span>
          </li>
        ))}
      </ul>
    </section>
  );
}

const quoteReason = (reason: string): string => (reason === '' ? '' : t('“{reason}”', { reason }));

const TRANSITIONS = {
  failed: (n: number) => pluralize(n, '{n} instance became unhealthy', '{n} instances became unhealthy'),
  recovered: (n: number) => pluralize(n, '{n} instance recovered', '{n} instances recovered'),
  unreported: (n: number) =>
    pluralize(n, '{n} unhealthy instance stopped reporting', '{n} unhealthy instances stopped reporting'),
};
type Transition = keyof typeof TRANSITIONS;

function classifyTransition({ type, created, recovered }: FailureChange): Transition | undefined {
  if (type === 'put') return created ? 'failed' : undefined;
  if (recovered === undefined) return undefined;
  return recovered ? 'recovered' : 'unreported';
}

function listHealthEvents(name: string, { failures }: ServiceHistory): ServiceEvent[] {
  const groups: { kind: Transition; times: number[]; revision: number }[] = [];
  for (const change of failures) {
    const { time, revision } = change;
    const kind = classifyTransition(change);
    if (time === undefined || kind === undefined) continue;
    const last = groups.at(-1);
    if (last?.kind === kind && last.times.at(-1)! - time <= GROUPING_WINDOW_MS) last.times.push(time);
    else groups.push({ kind, times: [time], revision });
  }
  return groups.map(({ kind, times, revision }) => {
    const [last, first] = [times[0]!, times.at(-1)!];
    const text = TRANSITIONS[kind](times.length);
    const isLong = last - first >= 1000;
    const what = isLong ? t('{what} within {time}', { what: text, time: formatTimeSpan(last - first) }) : text;
    return { id: `${kind} ${revision}`, time: first, who: name, what, isBad: kind === 'failed' };
  });
}

function listFileFailureEvents(name: string): ServiceEvent[] {
  return files.value.flatMap((file) => {
    const { id, host, since, state } = file;
    if (state !== 'failed' || since === undefined || !readsService(file, name)) return [];
    const link = <a href={buildHref('files', id)}>{getFileName(file)}</a>;
    return {
      id: `file ${id}`,
      time: since,
      who: host,
      what: (
        <>
          {t('Failed to update')} {link}
        </>
      ),
      more: describeFileFailure(file),
    };
  });
}

function listEditEvents({ reads }: ServiceHistory): ServiceEvent[] {
  return reads.flatMap((change) => {
    const { key, revision, time, author, reason, byProgram } = change;
    if (byProgram || time === undefined) return [];
    const path = toDisplayText(key);
    const what = (
      <>
        <a href={buildHref('keys', key)}>{path.slice(path.lastIndexOf('/') + 1)}</a>{' '}
        <DifferenceSummary change={change} />
      </>
    );
    return { id: `key ${revision} ${key}`, time, who: formatAuthorName(author), what, more: quoteReason(reason) };
  });
}

function toOverrideEvents({ change, id, before, after }: OverrideTransition): ServiceEvent[] {
  if (change.time === undefined) return [];
  const colon = id.indexOf(':');
  const place = colon > 0 ? id.slice(0, colon) : id;
  const messages: string[] = [];
  if (before.state !== after.state) {
    if (after.state === undefined) messages.push(t('Resumed {place}', { place }));
    else
      messages.push(
        after.state === 'draining' ? t('Drained {place}', { place }) : t('Started maintenance on {place}', { place }),
      );
  }
  if (before.weight !== after.weight) {
    const text =
      after.weight === undefined
        ? t('Reset weight on {place}', { place })
        : t('Set weight on {place} to {weight}', { place, weight: after.weight });
    messages.push(text);
  }
  return messages.map((what) => ({
    id: `decided ${change.revision} ${toText(change.key) ?? ''} ${what}`,
    time: change.time!,
    who: formatAuthorName(change.author) || t('Unknown'),
    what,
    more: quoteReason(change.reason),
  }));
}
