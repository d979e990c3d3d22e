/** A service's instance table: where each instance runs, its recent health, and the available actions. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { moment } from '../../fleet/phrase.ts';
import { personOf } from '../../fleet/problems.ts';
import { describeError } from '../../fleet/said.ts';
import type { Instance } from '../../fleet/services.ts';
import { Growing } from '../../parts/growing.tsx';
import { Icon } from '../../parts/icon.tsx';
import { address } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';
import { list, number, t, time } from '../../text/text.ts';
import { summarizeCheck } from './check-summary.ts';
import { placeOf, type Question } from './decide.tsx';
import type { Past } from './past.ts';
import { type Course, courseOf } from './spans.ts';
import { StateWord } from './state-word.tsx';
import { versionOf } from './unlike.ts';

/** Time window covered by the timelines. */
const SHOWN_MS = 15 * 60_000;
const REDRAW_MS = 15_000;
/** An author label hides a time label that is closer than this fraction of the timeline. */
const NEAR = 0.4;
/** Number of rows rendered per batch. */
const ROWS = 100;
const COLUMNS_MAX = 8;

export interface InstancesProps {
  readonly instances: readonly Instance[];
  readonly past: Past;
  /** Undefined if the user lacks permission to set overrides. */
  readonly onAsk: ((question: Question) => void) | undefined;
  /** True while the store cannot accept overrides. */
  readonly isOff: boolean;
}

export function Instances({ instances, past, onAsk, isOff }: InstancesProps): JSX.Element {
  const now = useNow();
  const from = now - SHOWN_MS;
  const change = past.reads.find(({ byProgram, time: at }) => !byProgram && at !== undefined && at > from);
  const weight = usualOf(instances.map(findWeight));
  const has = {
    zone: instances.some(({ zone }) => zone !== undefined),
    weight: instances.some((instance) => instance.weight !== undefined),
    release: new Set(instances.map(versionOf)).size > 1,
  };
  const at = change === undefined ? undefined : (change.time! - from) / SHOWN_MS;
  return (
    <table class="inst">
      <thead>
        <tr>
          <th>{t('Node and ID')}</th>
          {has.zone ? <th>{t('Zone')}</th> : null}
          <th>{instances.some(({ tags }) => tags.length > 0) ? t('Address and tags') : t('Address')}</th>
          {has.release ? <th>{t('Version')}</th> : null}
          {has.weight ? <th class="n">{t('Weight')}</th> : null}
          <th>{t('Status')}</th>
          <th class="span">
            <span>{at !== undefined && at < NEAR ? '' : time(from).slice(0, 5)}</span>
            {at === undefined ? null : (
              <span class="at" style={{ left: `${100 * at}%`, transform: `translateX(${-100 * at}%)` }}>
                {personOf(change!.author)}
              </span>
            )}
            <span>{at !== undefined && at > 1 - NEAR ? '' : time(now).slice(0, 5)}</span>
          </th>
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
                isOdd={findWeight(instance) !== weight}
                course={courseOf(instance, past, from, now)}
              />
            ))}
          </tbody>
        )}
      />
    </table>
  );
}

/** An instance that is out of service will use its override's weight when it is resumed. */
const findWeight = ({ weight, isInUse, override }: Instance): number | undefined =>
  isInUse ? weight : (override.weight ?? weight);

function listDetails({ checks, errors, heldBy, isOverridePending }: Instance): string[] {
  return [
    ...(heldBy.length === 0 ? [] : [t('Expired, but still receiving traffic from {nodes}', { nodes: list(heldBy) })]),
    ...checks.map(summarizeCheck),
    ...errors.map((error) => t('Ignored {error}', { error: describeError(error) })),
    ...(isOverridePending ? [t('Override not applied: still receiving traffic')] : []),
  ];
}

interface RowProps extends Pick<InstancesProps, 'onAsk' | 'isOff'> {
  readonly instance: Instance;
  readonly has: Readonly<Record<'zone' | 'release' | 'weight', boolean>>;
  readonly now: number;
  /** Position of the last user change on the timeline, from 0 to 1. */
  readonly at: number | undefined;
  readonly isOdd: boolean;
  readonly course: Course;
}

function Row({ instance, has, now, at, isOdd, course, onAsk, isOff }: RowProps): JSX.Element {
  const { id, keys, zone, tags, state, checks } = instance;
  const weight = findWeight(instance);
  const isOut = state === 'draining' || state === 'maintenance' || instance.isOverridePending;
  const words = listDetails(instance).join('\n');
  const action = (label: string, question: Omit<Question, 'instances'>) => (
    <button
      type="button"
      class="btn small"
      disabled={isOff}
      onClick={() => onAsk?.({ ...question, instances: [instance] })}
    >
      {label}
    </button>
  );
  return (
    <>
      <tr>
        <td class="machine">
          <b>{placeOf(instance)}</b>
          <small class="mono">{id}</small>
        </td>
        {has.zone ? (
          <td class="zone" data-label={t('Zone')}>
            {zone}
          </td>
        ) : null}
        <td class="mono address">
          {keys[0] === undefined ? (
            instance.address
          ) : (
            <a href={address('keys', fromText(keys[0]))}>{instance.address}</a>
          )}
          {Object.entries(instance.addresses).map(([tag, other]) => (
            <small key={tag}>
              {other} {tag}
            </small>
          ))}
          {tags.length === 0 ? null : (
            <ul class="tags" aria-label={t('Tags')}>
              {[...new Set(tags)].map((tag) => (
                <li key={tag}>{tag}</li>
              ))}
            </ul>
          )}
        </td>
        {has.release ? <td class="release">{versionOf(instance)}</td> : null}
        {has.weight ? (
          <td class="n weight" data-label={t('Weight')}>
            {weight === undefined ? null : <Weight {...{ instance, weight, isOdd, onAsk, isOff }} />}
          </td>
        ) : null}
        <td class="st">
          <StateWord instance={instance} />
          {course.since === undefined ? null : <small>{t('since {time}', { time: moment(course.since) })}</small>}
        </td>
        <td class="span">
          <Line {...{ course, now, at }} />
        </td>
        {onAsk === undefined ? null : (
          <td class="n do">
            {isOut ? (
              action(t('Resume…'), { kind: 'use' })
            ) : (
              <>
                {action(t('Drain…'), { kind: 'stop' })}
                {action(t('Maintenance…'), { kind: 'stop', state: 'maintenance' })}
              </>
            )}
          </td>
        )}
      </tr>
      {words === '' ? null : (
        <tr class="says">
          <td colSpan={COLUMNS_MAX} title={checks.map(({ check, output }) => `${check}: ${output}`).join('\n')}>
            {words}
          </td>
        </tr>
      )}
    </>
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
      {number(weight)} <Icon shape="edit" />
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

/** Returns the most common value. */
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
