/** Compares one release with another and shows the progress of its canary. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { applyChanges, getCurrentValues, planPromotion } from '../../../model/releases/plan.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { getCanaryRelease, type ReleasedState } from '../../../model/releases/state.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { decodeValues, diffKeys } from '../../../model/releases/values.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import { Menu } from '../../components/menu.tsx';
import { Differences } from '../../releases/differences.tsx';
import { formatAuthor, formatKeys } from '../../releases/format.ts';
import type { PastRelease } from '../../releases/reader.ts';
import { buildHref, route } from '../../routing/route.ts';
import { readChangeAuthors } from '../../store/author.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatTime, t } from '../../text/text.ts';
import { formatNames } from './summary.ts';

export interface ReleasePaneProps {
  readonly state: ReleasedState;
  readonly releases: readonly PastRelease[];
  readonly rows: readonly Row[];
  readonly selected: number;
  /** Whether `releases` is complete. */
  readonly isLoaded: boolean;
  /** The live keys; undefined until they are loaded. */
  readonly entries: Configuration['entries'] | undefined;
}

export function ReleasePane({ state, releases, rows, selected, entries, isLoaded }: ReleasePaneProps): JSX.Element {
  const { prefix } = state;
  const release = releases.find(({ number }) => number === selected);
  const pane = useRef<HTMLElement>(null);
  const requested = route.value.query.get('release');
  useEffect(() => {
    if (requested !== null) pane.current?.firstElementChild?.scrollIntoView({ block: 'nearest' });
  }, [requested, release === undefined]);
  if (release === undefined) {
    return (
      <section class="pad">
        {isLoaded ? <p class="soft">{t('Release {n} is missing or damaged.', { n: selected })}</p> : null}
      </section>
    );
  }
  const against = Number(route.value.query.get('against') ?? release.record.on);
  const others = releases.filter(({ number }) => number !== selected);
  const isCanary = getCanaryRelease(state) === selected;
  const isLive = isCanary && !route.value.query.has('against');
  return (
    <section ref={pane} class="pad compared" aria-label={t('Release {n}', { n: selected })}>
      <Comparison
        key={`${selected} ${against}`}
        release={release}
        baseline={others.find(({ number }) => number === against)}
        against={against}
        others={others}
        prefix={prefix}
        entries={isLive ? entries : undefined}
      />
      {isCanary ? <CanaryProgress release={release} rows={rows} /> : null}
    </section>
  );
}

interface ComparisonProps {
  readonly prefix: string;
  readonly release: PastRelease;
  /** The number of the baseline; 0 for a first release, in which every key is new. */
  readonly against: number;
  /** Undefined if there is no baseline, or it is not retained. */
  readonly baseline: PastRelease | undefined;
  readonly others: readonly PastRelease[];
  /** Compares the canary with these live keys instead of with `other`. */
  readonly entries: Configuration['entries'] | undefined;
}

function computeComparison({ prefix, release: { record }, baseline, entries }: ComparisonProps) {
  if (entries === undefined) {
    return { before: decodeValues(baseline?.record, prefix), after: decodeValues(record, prefix), overridden: [] };
  }
  // Canary instances run the live keys with the changes that a promotion would make.
  const { changes, conflicts } = planPromotion({ prefix, stable: baseline?.record, entries }, record);
  const overridden = conflicts.map(({ key }) => key);
  return { before: getCurrentValues({ entries }), after: applyChanges({ entries }, changes), overridden };
}

function Comparison(props: ComparisonProps): JSX.Element {
  const { prefix, release, against, baseline: other, others, entries } = props;
  const { before, after, overridden } = useMemo(() => computeComparison(props), [release, other, entries]);
  const baseline = against === 0 ? t('an empty configuration') : t('release {n}', { n: against });
  const isUnavailable = against !== 0 && other === undefined && entries === undefined;
  const keys = useMemo(() => diffKeys(before, after), [before, after]);
  const all = new Set([...before.keys(), ...after.keys()]).size;
  return (
    <>
      <h2>
        {others.length === 0 ? (
          t('Release {n}', { n: release.number })
        ) : (
          <>
            {t('Release {n} compared with', { n: release.number })}{' '}
            <Menu
              title={entries === undefined ? baseline : t('the current values')}
              label={
                entries === undefined
                  ? t('Compare with release {n}', { n: against })
                  : t('Compare with the current values')
              }
              buttonClass="pick"
              kind="versions"
            >
              {others.map(({ number, record }) => (
                <a key={number} href={buildHref('releases', prefix, { release: release.number, against: number })}>
                  {number} <small>{record.message}</small>
                </a>
              ))}
            </Menu>
          </>
        )}{' '}
        {isUnavailable ? null : <small>{t('{n} of {all} keys changed', { n: keys.length, all })}</small>}
      </h2>
      {overridden.length === 0 ? null : (
        <p>{t('Drift overrides the canary’s changes to {keys}.', { keys: formatKeys(overridden, prefix) })}</p>
      )}
      {isUnavailable ? (
        <p class="soft">{t('Release {n} is not available. Choose another release to compare with.', { n: against })}</p>
      ) : (
        <Differences before={before} after={after} prefix={prefix} keys={keys} />
      )}
    </>
  );
}

/** Maximum number of rejections to list. */
const EVENTS_MAX = 12;

interface CanaryEvent {
  readonly at: number;
  readonly who: string;
  readonly what: string;
  readonly isBad: boolean;
}

function CanaryProgress({ release, rows }: { release: PastRelease; rows: readonly Row[] }): JSX.Element {
  const { number, author, time: started } = release;
  const listSubscribers = (some: readonly Row[]) => [...new Set(some.flatMap(({ subscriber }) => subscriber ?? []))];
  const running = listSubscribers(rows.filter(({ state }) => state === 'updated')).filter(({ due }) => due === number);
  const rejecting = listSubscribers(rows)
    .filter(({ rejection }) => rejection?.release === number)
    .slice(0, EVENTS_MAX);
  const times = useReportTimes([...rejecting, ...running]);
  const events: CanaryEvent[] = rejecting.map(({ name, rejection }) => {
    return {
      at: times.get(name) ?? 0,
      who: name,
      what: t('Rejected: {why}', { why: rejection?.why ?? '' }),
      isBad: true,
    };
  });
  if (running.length > 0) {
    events.push({
      at: Math.max(...running.map(({ name }) => times.get(name) ?? 0)),
      who: running.length === 1 ? formatNames(running) : t('{n} instances', { n: running.length }),
      what: t('Running the canary'),
      isBad: false,
    });
  }
  events.sort((a, b) => b.at - a.at);
  events.push({ at: started, who: formatAuthor(author), what: t('Started the canary'), isBad: false });
  return (
    <section class="part">
      <h2>{t('Canary progress')}</h2>
      <ul class="steps">
        {events.map(({ at, who, what, isBad }) => (
          <li key={who}>
            <time>{at === 0 ? '' : isToday(at) ? formatTime(at) : formatDayAndTime(at)}</time>
            <b>{who}</b>
            <span class={isBad ? 'bad' : ''}>{what}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

const isToday = (ms: number) => new Date(ms).toDateString() === new Date().toDateString();

/** Returns each subscriber's last report time, keyed by name. */
function useReportTimes(subscribers: readonly Subscriber[]): ReadonlyMap<string, number> {
  const [times, set] = useState<ReadonlyMap<string, number>>(new Map());
  const sample = subscribers.slice(0, 100);
  useEffect(() => {
    let canceled = false;
    readChangeAuthors(sample.map(({ entry }) => entry)).then(
      (authors) => {
        if (!canceled) set(new Map(sample.map(({ name }, i) => [name, authors[i]?.time.getTime() ?? 0])));
      },
      // On error, omit the times.
      () => {},
    );
    return () => {
      canceled = true;
    };
  }, [sample.map(({ entry }) => entry.modRevision).join()]);
  return times;
}
