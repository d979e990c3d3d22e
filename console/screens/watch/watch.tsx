/** The watch screen: live changes under a prefix. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { CopyAs } from '../../components/copy-as.tsx';
import { KeyName } from '../../components/name.tsx';
import { useRowHeight, VirtualRows } from '../../components/rows.tsx';
import { buildHref, navigate, route } from '../../routing/route.ts';
import { fromText, toDisplayText, toText, truncateBytes } from '../../store/bytes.ts';
import { formatWatchCommands } from '../../store/commands.ts';
import { revision } from '../../store/live.ts';
import { readableRanges } from '../../store/permissions.ts';
import { formatIsoTimeOrDate } from '../../text/quantities.ts';
import { formatNumber, formatTime, pluralize, t } from '../../text/text.ts';
import { getAuthorship, queueAuthorLookup } from './authors.ts';
import {
  EVENTS_MAX,
  events,
  isCaughtUp,
  matchesQuery,
  type ObservedChange,
  paused,
  pendingCount,
  prefix,
  rate,
  requestedRevision,
  running,
  setPaused,
  skippedCount,
  start,
  startedMs,
  totalCount,
  watchNotice,
} from './watch-model.ts';
import './watch.css';

const ROW_HEIGHT = 30;
/** Number of value characters shown in a row. */
const EXCERPT_LENGTH = 200;
const filter = signal('');

export function Screen(): JSX.Element {
  const scroller = useRef<HTMLDivElement>(null);
  const height = useRowHeight(ROW_HEIGHT, 56);
  const filterText = filter.value.toLowerCase();
  const list = useMemo(
    () => (filterText === '' ? events.value : events.value.filter((event) => matchesQuery(event, filterText))),
    [events.value, filterText],
  );
  // The watch starts when the screen opens, using the URL's parameters, and keeps running while another screen is open.
  const { selected, query } = route.value;
  const first = Number(query.get('from') ?? 0) || undefined;
  useEffect(() => {
    const isNew = !running.value && totalCount.value === 0 && watchNotice.value === undefined;
    if (selected === undefined ? isNew : selected !== prefix.value || first !== requestedRevision.value) {
      start(selected ?? readableRanges.value[0]?.prefix ?? '', first);
    }
  }, [selected, first]);
  return (
    <main id="main" class="watch">
      <div class="lede">
        <h1>
          <Headline />
        </h1>
        <p class="told">{describeWatchState()}</p>
      </div>
      <Controls />
      <div class="events" ref={scroller} role="table" aria-label={t('Changes')} aria-rowcount={list.length}>
        <VirtualRows
          scroller={scroller}
          count={list.length}
          height={height}
          row={(i) => <Row key={list[i]!.id} event={list[i]!} />}
        />
      </div>
    </main>
  );
}

function Controls(): JSX.Element {
  const form = useRef<HTMLFormElement>(null);
  // A link can change the watched prefix while this screen is open.
  useEffect(() => {
    const fields = form.current!.elements;
    (fields.namedItem('prefix') as HTMLInputElement).value = toText(prefix.value) ?? '';
    (fields.namedItem('from') as HTMLInputElement).value = requestedRevision.value?.toString() ?? '';
  }, [prefix.value, requestedRevision.value]);
  return (
    <form
      ref={form}
      class="head"
      onSubmit={(event) => {
        event.preventDefault();
        const data = new FormData(event.currentTarget);
        const revision = Number(data.get('from'));
        const key = fromText(data.get('prefix') as string);
        start(key, revision > 0 ? revision : undefined);
        navigate(buildHref('watch', key, revision > 0 ? { from: revision } : undefined));
      }}
    >
      <label>
        <span class="soft">{t('Prefix')}</span>
        <input class="field mono" name="prefix" placeholder={t('all keys')} />
      </label>
      <label>
        <span class="soft">{t('Start revision')}</span>
        <input class="field from" name="from" inputMode="numeric" pattern="[0-9]*" placeholder={t('now')} />
      </label>
      <div class="acts">
        <button type="submit" class="btn main">
          {t('Watch')}
        </button>
        <button type="button" class="btn" disabled={!running.value} onClick={() => setPaused(!paused.value)}>
          {paused.value ? t('Resume') : t('Pause')}
        </button>
        <CopyAs
          commands={(form) =>
            formatWatchCommands(fromText(form.get('prefix') as string), Number(form.get('from') ?? 0))
          }
        />
      </div>
      <input
        class="field"
        type="search"
        value={filter.value}
        placeholder={t('Filter')}
        aria-label={t('Filter changes')}
        onInput={(event) => {
          filter.value = event.currentTarget.value;
        }}
      />
    </form>
  );
}

function Headline(): JSX.Element {
  if (watchNotice.value?.kind === 'refused') return <em class="bad">{t('The server rejected the watch.')}</em>;
  const values = {
    changes: pluralize(totalCount.value, '{n} change', '{n} changes'),
    keys: prefix.value === '' ? t('all keys') : toDisplayText(prefix.value),
  };
  if ((requestedRevision.value ?? 0) > revision.value && totalCount.value === 0)
    return <>{t('Waiting for revision {n}', { n: requestedRevision.value! })}</>;
  if (!isCaughtUp.value && totalCount.value === 0) return <>{t('Loading…')}</>;
  if (paused.value) {
    return (
      <>{t('Paused, {changes} pending', { changes: pluralize(pendingCount.value, '{n} change', '{n} changes') })}</>
    );
  }
  return (
    <>
      {prefix.value === ''
        ? t('{changes} since {time}', { ...values, time: formatWatchStart() })
        : t('{changes} under {keys} since {time}', { ...values, time: formatWatchStart() })}
    </>
  );
}

const formatWatchStart = (): string =>
  requestedRevision.value === undefined
    ? formatTime(startedMs.value)
    : t('revision {n}', { n: String(requestedRevision.value) });

function describeWatchState(): string {
  const { value } = watchNotice;
  if (value?.kind === 'refused') return value.reason;
  const parts = [
    ...(value === undefined ? [] : [t('Changes before revision {n} have been compacted', { n: value.revision })]),
    t('{n} per second', { n: formatNumber(rate.value, { maximumFractionDigits: 1 }) }),
    ...(skippedCount.value > 0
      ? [t('{n} skipped because of high volume', { n: formatNumber(skippedCount.value) })]
      : []),
    ...(totalCount.value - skippedCount.value > EVENTS_MAX ? [t('showing the latest {n}', { n: EVENTS_MAX })] : []),
  ];
  return parts.join(' · ');
}

function Row({ event }: { event: ObservedChange }): JSX.Element {
  const { type, pair, at } = event;
  useEffect(() => queueAuthorLookup(pair), []);
  const authorship = getAuthorship(pair);
  const when = authorship?.time ?? at;
  const isDeleted = type === 'delete';
  const name = <KeyName name={pair.key} />;
  const sign = isDeleted ? '−' : pair.createRevision === pair.modRevision ? '+' : '~';
  const labels = { '−': t('Deleted'), '+': t('Created'), '~': t('Modified') };
  return (
    // biome-ignore lint/a11y/useFocusableInteractive: the row's link takes the focus
    <div class="event" role="row">
      <span class="soft n" role="cell">
        {formatNumber(pair.modRevision)}
      </span>
      <span class="soft" role="cell">
        {when === undefined ? '' : formatIsoTimeOrDate(new Date(when).toISOString())}
      </span>
      <span class="mono" role="cell" title={labels[sign]}>
        <span aria-hidden="true">{sign}</span>
        <span class="vh">{labels[sign]}</span>
      </span>
      <span role="cell">
        <a class="mono" href={buildHref('keys', pair.key, isDeleted ? { rev: pair.modRevision } : undefined)}>
          {isDeleted ? <del>{name}</del> : name}
        </a>
      </span>
      <span class="mono soft clip" role="cell">
        {isDeleted ? '' : toDisplayText(truncateBytes(pair.value, EXCERPT_LENGTH))}
      </span>
      <span class="soft clip" role="cell">
        {authorship?.name ?? ''}
      </span>
    </div>
  );
}
