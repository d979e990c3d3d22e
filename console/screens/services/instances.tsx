/** A service's instance table: where each instance runs, its recent health, and the available actions. */
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Icon } from '../../components/icon.tsx';
import { IncrementalList } from '../../components/incremental-list.tsx';
import { formatPastTime } from '../../fleet/phrase.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import { describeError } from '../../fleet/summaries.ts';
import { findingsByService } from '../../fleet/traffic.ts';
import { buildHref } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';
import { formatList, formatNumber, formatTime, t } from '../../text/text.ts';
import { summarizeCheck } from './check-summary.ts';
import { InstanceFinding } from './findings.tsx';
import { buildTimeline, type HealthTimeline } from './health-timeline.ts';
import { getInstanceVersion } from './outliers.ts';
import { getInstanceLabel } from './instance-label.ts';
import type { OverrideRequest } from './override-dialog.tsx';
import type { ServiceHistory } from './service-history.ts';
import { StateBadge } from './state-badge.tsx';

/** Time window covered by the timelines. */
const TIMELINE_MS = 15 * 60_000;
const REDRAW_MS = 15_000;
/** An author label hides a time label that is closer than this fraction of the timeline. */
const LABEL_CLEARANCE = 0.4;
/** Number of rows rendered per batch. */
const ROWS_PER_BATCH = 100;
const COLUMNS_MAX = 8;

export interface InstancesProps {
  readonly instances: readonly InstanceStatus[];
  readonly history: ServiceHistory;
  /** Undefined if the user lacks permission to set overrides. */
  readonly onAsk: ((question: OverrideRequest) => void) | undefined;
  /** True while the store cannot accept overrides. */
  readonly isOff: boolean;
}

export function Instances({ instances, history, onAsk, isOff }: InstancesProps): JSX.Element {
  const now = useNow();
  const from = now - TIMELINE_MS;
  const change = history.reads.find(({ byProgram, time: at }) => !byProgram && at !== undefined && at > from);
  const weight = findMostCommon(instances.map(findWeight));
  const has = {
    zone: instances.some(({ zone }) => zone !== undefined),
    weight: instances.some((instance) => instance.weight !== undefined),
    release: new Set(instances.map(getInstanceVersion)).size > 1,
  };
  const at = change === undefined ? undefined : (change.time! - from) / TIMELINE_MS;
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
            <span>{at !== undefined && at < LABEL_CLEARANCE ? '' : formatTime(from).slice(0, 5)}</span>
            {at === undefined ? null : (
              <span class="at" style={{ left: `${100 * at}%`, transform: `translateX(${-100 * at}%)` }}>
                {formatAuthorName(change!.author)}
              </span>
            )}
            <span>{at !== undefined && at > 1 - LABEL_CLEARANCE ? '' : formatTime(now).slice(0, 5)}</span>
          </th>
          {onAsk === undefined ? null : (
            <th>
              <span class="vh">{t('Actions')}</span>
            </th>
          )}
        </tr>
      </thead>
      <IncrementalList
        all={instances}
        size={ROWS_PER_BATCH}
        end="tbody"
        renderChunk={(some, start) => (
          <tbody key={start}>
            {some.map((instance) => (
              <Row
                label={getInstanceLabel(instance, instances)}
                key={instance.id}
                {...{ instance, has, now, at, onAsk, isOff }}
                isWeightOutlier={findWeight(instance) !== weight}
                course={buildTimeline(instance, history, from, now)}
              />
            ))}
          </tbody>
        )}
      />
    </table>
  );
}

/** An instance that is out of service will use its override's weight when it is resumed. */
const findWeight = ({ weight, isInUse, override }: InstanceStatus): number | undefined =>
  isInUse ? weight : (override.weight ?? weight);

function listDetails({ checks, errors, heldBy, isOverridePending }: InstanceStatus): string[] {
  return [
    ...(heldBy.length === 0
      ? []
      : [t('Expired, but still receiving traffic from {nodes}', { nodes: formatList(heldBy) })]),
    ...checks.map(summarizeCheck),
    ...errors.map((error) => t('Ignored {error}', { error: describeError(error) })),
    ...(isOverridePending ? [t('Override not applied: still receiving traffic')] : []),
  ];
}

interface RowProps extends Pick<InstancesProps, 'onAsk' | 'isOff'> {
  readonly instance: InstanceStatus;
  readonly label: string;
  readonly has: Readonly<Record<'zone' | 'release' | 'weight', boolean>>;
  readonly now: number;
  /** Position of the last user change on the timeline, from 0 to 1. */
  readonly at: number | undefined;
  readonly isWeightOutlier: boolean;
  readonly course: HealthTimeline;
}

function Row({ instance, label: name, has, now, at, isWeightOutlier, course, onAsk, isOff }: RowProps): JSX.Element {
  const { id, keys, zone, tags, state, checks } = instance;
  const weight = findWeight(instance);
  const isOut = state === 'draining' || state === 'maintenance' || instance.isOverridePending;
  const finding = findingsByService.value.get(instance.name)?.find((each) => each.instance === id);
  const details = listDetails(instance).join('\n');
  const action = (label: string, question: Omit<OverrideRequest, 'instances'>) => (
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
          <b>{instance.node ?? instance.address ?? id}</b>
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
            <a href={buildHref('keys', fromText(keys[0]))}>{instance.address}</a>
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
        {has.release ? <td class="release">{getInstanceVersion(instance)}</td> : null}
        {has.weight ? (
          <td class="n weight" data-label={t('Weight')}>
            {weight === undefined ? null : (
              <Weight label={name} {...{ instance, weight, isWeightOutlier, onAsk, isOff }} />
            )}
          </td>
        ) : null}
        <td class="st">
          <StateBadge instance={instance} />
          {course.since === undefined ? null : (
            <small>{t('since {time}', { time: formatPastTime(course.since) })}</small>
          )}
          {finding === undefined ? null : <InstanceFinding finding={finding} />}
        </td>
        <td class="span">
          <Timeline {...{ course, now, at }} />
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
      {details === '' ? null : (
        <tr class="says">
          <td colSpan={COLUMNS_MAX} title={checks.map(({ check, output }) => `${check}: ${output}`).join('\n')}>
            {details}
          </td>
        </tr>
      )}
    </>
  );
}

interface WeightProps extends Pick<InstancesProps, 'onAsk' | 'isOff'> {
  readonly instance: InstanceStatus;
  readonly label: string;
  readonly weight: number;
  readonly isWeightOutlier: boolean;
}

function Weight({ instance, label, weight, isWeightOutlier, onAsk, isOff }: WeightProps): JSX.Element {
  const look = isWeightOutlier ? 'weigh odd' : 'weigh';
  if (onAsk === undefined || isOff) return <span class={look}>{formatNumber(weight)}</span>;
  return (
    <button
      type="button"
      class={look}
      aria-label={t('Edit weight on {place}, currently {weight}', { place: label, weight })}
      onClick={() => onAsk({ kind: 'weight', instances: [instance] })}
    >
      {formatNumber(weight)} <Icon shape="edit" />
    </button>
  );
}

const WIDTH = 150;

function Timeline({ course, now, at }: Pick<RowProps, 'course' | 'now' | 'at'>): JSX.Element {
  const x = (ms: number) => (WIDTH * (ms - now + TIMELINE_MS)) / TIMELINE_MS;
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
function findMostCommon<T>(values: readonly T[]): T | undefined {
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
