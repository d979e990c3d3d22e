/** One release beside another one, and how its trial goes. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { valuesByKey } from '../../../model/releases/released-values.ts';
import { personOf } from '../../fleet/problems.ts';
import { Menu } from '../../parts/menu.tsx';
import type { Program, Released } from '../../releases/configurations.ts';
import type { PastRelease } from '../../releases/past-releases.ts';
import { address, route } from '../../route.ts';
import { authorsOf } from '../../store/author.ts';
import { count, t, time } from '../../text/text.ts';
import { when } from '../../text/when.ts';
import { Differences, differingKeys } from './differences.tsx';

export interface ReleasePaneProps {
  readonly state: Released;
  readonly releases: readonly PastRelease[];
  readonly programs: readonly Program[];
  readonly chosen: number;
}

export function ReleasePane({ state, releases, programs, chosen }: ReleasePaneProps): JSX.Element {
  const { prefix, canary } = state;
  const release = releases.find(({ number }) => number === chosen);
  if (release === undefined) return <section class="pad" />;
  const against = Number(route.value.query.get('against') ?? release.record.on);
  const others = releases.filter(({ number }) => number !== chosen);
  return (
    <section class="pad" aria-label={t('Release {n}', { n: chosen })}>
      <Against
        key={`${chosen} ${against}`}
        release={release}
        other={others.find(({ number }) => number === against)}
        others={others}
        prefix={prefix}
      />
      {canary?.release === chosen ? <SoFar release={release} programs={programs} /> : null}
    </section>
  );
}

interface AgainstProps {
  readonly prefix: string;
  readonly release: PastRelease;
  /** Undefined: there is none, so that everything is new. */
  readonly other: PastRelease | undefined;
  readonly others: readonly PastRelease[];
}

function Against({ prefix, release, other, others }: AgainstProps): JSX.Element {
  const after = useMemo(() => valuesByKey(release.record, prefix), [release]);
  const before = useMemo(() => (other === undefined ? new Map() : valuesByKey(other.record, prefix)), [other]);
  const keys = useMemo(() => differingKeys(before, after), [before, after]);
  const all = new Set([...before.keys(), ...after.keys()]).size;
  return (
    <>
      <h2>
        {others.length === 0 ? (
          t('Release {n}', { n: release.number })
        ) : (
          <>
            {t('{n} against', { n: release.number })}{' '}
            <Menu
              title={other === undefined ? t('nothing') : String(other.number)}
              label={t('Compare with release {n}', { n: other?.number ?? 0 })}
              look="pick"
              kind="versions"
            >
              {others.map(({ number, record }) => (
                <a key={number} href={address('releases', prefix, { release: release.number, against: number })}>
                  {number} <small>{record.message}</small>
                </a>
              ))}
            </Menu>
          </>
        )}{' '}
        <small>{t('{n} of {all} keys differ', { n: keys.length, all })}</small>
      </h2>
      <Differences before={before} after={after} prefix={prefix} keys={keys} />
    </>
  );
}

/** Refusals that are listed. */
const EVENTS_MAX = 12;

interface Event {
  readonly at: number;
  readonly who: string;
  readonly what: string;
  readonly isBad: boolean;
}

function SoFar({ release, programs }: { release: PastRelease; programs: readonly Program[] }): JSX.Element {
  const { number, by, time: started } = release;
  const running = programs.filter(({ runs, refuses }) => runs === number && refuses === undefined);
  const refusing = programs.filter(({ refuses }) => refuses?.release === number);
  const times = useTimes([...running, ...refusing]);
  const events: Event[] = refusing.slice(0, EVENTS_MAX).map(({ name, refuses }) => {
    return { at: times.get(name) ?? 0, who: name, what: t('refuses it: {why}', { why: refuses!.why }), isBad: true };
  });
  if (running.length > 0) {
    events.push({
      at: Math.max(...running.map(({ name }) => times.get(name) ?? 0)),
      who: running.length === 1 ? running[0]!.name : count(running.length, '', '{n} programs'),
      what: running.length === 1 ? t('runs it') : t('run it'),
      isBad: false,
    });
  }
  events.sort((a, b) => b.at - a.at);
  events.push({ at: started, who: personOf(by), what: t('Started the trial'), isBad: false });
  return (
    <section class="part">
      <h2>{t('The trial so far')}</h2>
      <ul class="steps">
        {events.map(({ at, who, what, isBad }) => (
          <li key={who}>
            <time>{at === 0 ? '' : isToday(at) ? time(at) : when(at)}</time>
            <b>{who}</b>
            <span class={isBad ? 'bad' : ''}>{what}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

const isToday = (ms: number) => new Date(ms).toDateString() === new Date().toDateString();

/** When the programs have told what they run, by their names. */
function useTimes(programs: readonly Program[]): ReadonlyMap<string, number> {
  const [times, set] = useState<ReadonlyMap<string, number>>(new Map());
  const some = programs.slice(0, 100);
  useEffect(() => {
    let over = false;
    authorsOf(some.map(({ pair }) => pair)).then(
      (authors) => {
        if (!over) set(new Map(some.map(({ name }, i) => [name, authors[i]?.time.getTime() ?? 0])));
      },
      // The times are left out.
      () => {},
    );
    return () => {
      over = true;
    };
  }, [some.map(({ pair }) => pair.modRevision).join()]);
  return times;
}
