/** The instances of one service: where they run, how they did in the last minutes, and what can be decided for them. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Instance } from '../../fleet/instance.ts';
import { moment } from '../../fleet/phrase.ts';
import { personOf } from '../../fleet/problems.ts';
import { describeError } from '../../fleet/said.ts';
import { Growing } from '../../parts/growing.tsx';
import { address } from '../../route.ts';
import { number, t, time } from '../../text/text.ts';
import { summarizeCheck } from './check-summary.ts';
import { placeOf, type Question } from './decide.tsx';
import type { Past } from './past.ts';
import { type Course, courseOf } from './spans.ts';
import { StateWord } from './state-word.tsx';

/** Time that the lines show. */
const SHOWN_MS = 15 * 60_000;
const REDRAW_MS = 15_000;
/** The name of a person takes the place of a time that is nearer than this part of the line. */
const NEAR = 0.4;
/** Rows that are drawn at once. */
const ROWS = 100;

export interface InstancesProps {
  readonly instances: readonly Instance[];
  readonly past: Past;
  /** Undefined: this user may decide nothing. */
  readonly onAsk: ((question: Question) => void) | undefined;
  /** The store accepts no decisions at present. */
  readonly isOff: boolean;
}

export function Instances({ instances, past, onAsk, isOff }: InstancesProps): JSX.Element {
  const now = useNow();
  const from = now - SHOWN_MS;
  const change = past.reads.find(({ byProgram, time: at }) => !byProgram && at !== undefined && at > from);
  const weight = usualOf(instances.map((instance) => instance.weight));
  const has = {
    zone: instances.some(({ zone }) => zone !== undefined),
    weight: instances.some((instance) => instance.weight !== undefined),
    release: new Set(instances.map(({ release }) => release)).size > 1,
    words: instances.some((instance) => listDetails(instance).length > 0),
  };
  const at = change === undefined ? undefined : (change.time! - from) / SHOWN_MS;
  return (
    <table class="inst">
      <thead>
        <tr>
          <th>{t('Host')}</th>
          {has.zone ? <th>{t('Zone')}</th> : null}
          <th>{t('Address')}</th>
          {has.release ? <th>{t('Version')}</th> : null}
          {has.weight ? <th class="n">{t('Weight')}</th> : null}
          <th>{t('Status')}</th>
          <th>{t('Since')}</th>
          <th class="span">
            <span>{at !== undefined && at < NEAR ? '' : time(from).slice(0, 5)}</span>
            {at === undefined ? null : (
              <span class="at" style={{ left: `${100 * at}%`, transform: `translateX(${-100 * at}%)` }}>
                {personOf(change!.author)}
              </span>
            )}
            <span>{at !== undefined && at > 1 - NEAR ? '' : time(now).slice(0, 5)}</span>
          </th>
          {has.words ? <th>{t('Details')}</th> : null}
          {onAsk === undefined ? null : (
            <th>
              <span class="vh">{t('Actions')}</span>
            </th>
          )}
        </tr>
      </thead>
      <Growing
        all={instances}
        size={ROWS}
        end="tbody"
        piece={(some, start) => (
          <tbody key={start}>
            {some.map((instance) => (
              <Row
                key={instance.id}
                {...{ instance, has, now, at, onAsk, isOff }}
                isOdd={instance.weight !== weight}
                course={courseOf(instance, past, from, now)}
              />
            ))}
          </tbody>
        )}
      />
    </table>
  );
}

function listDetails({ checks, errors, isOverridePending }: Instance): string[] {
  return [
    ...checks.map(summarizeCheck),
    ...errors.map((error) => t('Ignored {error}', { error: describeError(error) })),
    ...(isOverridePending ? [t('Override not applied: still receiving traffic')] : []),
  ];
}

interface RowProps extends Pick<InstancesProps, 'onAsk' | 'isOff'> {
  readonly instance: Instance;
  readonly has: Readonly<Record<'zone' | 'release' | 'weight' | 'words', boolean>>;
  readonly now: number;
  /** Where the last change by a person is on the line, from 0 to 1. */
  readonly at: number | undefined;
  readonly isOdd: boolean;
  readonly course: Course;
}

function Row({ instance, has, now, at, isOdd, course, onAsk, isOff }: RowProps): JSX.Element {
  const { id, keys, zone, weight, state, checks } = instance;
  const isOut = state === 'draining' || state === 'maintenance' || instance.isOverridePending;
  const words = listDetails(instance).join('\n');
  return (
    <tr title={id}>
      <td class="machine">
        <b class="clip">{placeOf(instance)}</b>
      </td>
      {has.zone ? <td class="zone">{zone}</td> : null}
      <td class="mono address">
        {keys[0] === undefined ? instance.address : <a href={address('keys', keys[0])}>{instance.address}</a>}
        {Object.entries(instance.addresses).map(([tag, other]) => (
          <small key={tag}>
            {other} {tag}
          </small>
        ))}
      </td>
      {has.release ? <td class="release">{instance.release}</td> : null}
      {has.weight ? (
        <td class="n weight">
          {weight === undefined ? null : <Weight {...{ instance, weight, isOdd, onAsk, isOff }} />}
        </td>
      ) : null}
      <td class="st">
        <StateWord instance={instance} />
      </td>
      <td class="since">{course.since === undefined ? null : moment(course.since)}</td>
      <td class="span">
        <Line {...{ course, now, at }} />
      </td>
      {has.words ? (
        <td class="says" title={checks.map(({ check, output }) => `${check}: ${output}`).join('\n')}>
          {words}
        </td>
      ) : null}
      {onAsk === undefined ? null : (
        <td class="n do">
          <button
            type="button"
            class="btn small"
            disabled={isOff}
            onClick={() => onAsk({ kind: isOut ? 'use' : 'stop', instances: [instance] })}
          >
            {isOut ? t('Resume…') : t('Drain…')}
          </button>
        </td>
      )}
    </tr>
  );
}

interface WeightProps extends Pick<InstancesProps, 'onAsk' | 'isOff'> {
  readonly instance: Instance;
  readonly weight: number;
  readonly isOdd: boolean;
}

function Weight({ instance, weight, isOdd, onAsk, isOff }: WeightProps): JSX.Element {
  const look = isOdd ? 'weigh odd' : 'weigh';
  if (onAsk === undefined || isOff) return <span class={look}>{number(weight)}</span>;
  return (
    <button
      type="button"
      class={look}
      aria-label={t('Edit weight on {place}, currently {weight}', { place: placeOf(instance), weight })}
      onClick={() => onAsk({ kind: 'weight', instances: [instance] })}
    >
      {number(weight)}
    </button>
  );
}

const WIDTH = 150;

function Line({ course, now, at }: Pick<RowProps, 'course' | 'now' | 'at'>): JSX.Element {
  const x = (ms: number) => (WIDTH * (ms - now + SHOWN_MS)) / SHOWN_MS;
  return (
    <svg class="hour" viewBox={`0 0 ${WIDTH} 40`} preserveAspectRatio="none" aria-hidden="true">
      {course.spans.map(({ kind, from, to }) => (
        <path key={`${kind} ${from}`} class={kind} d={`M${x(from)} 20H${x(to)}`} />
      ))}
      {at === undefined ? null : <path class="at" d={`M${WIDTH * at} 0V40`} />}
    </svg>
  );
}

/** What most have. */
function usualOf<T>(values: readonly T[]): T | undefined {
  const seen = new Map<T, number>();
  for (const value of values) seen.set(value, (seen.get(value) ?? 0) + 1);
  return [...seen].sort(([, a], [, b]) => b - a)[0]?.[0];
}

function useNow(): number {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), REDRAW_MS);
    return () => clearInterval(timer);
  }, []);
  return now;
}
