/** Groups a configuration's rows by release and summarizes them in a headline. */
import { getCanaryRelease, type ReleasedState, type ReleaseState } from '../../../model/releases/state.ts';
import { findCanaryFailure, type Subscriber } from '../../../model/releases/subscribers.ts';
import { isFinished, type Row } from '../../../model/rollout-status/rows.ts';
import { isCanaryTrack } from '../../../model/rollouts/change.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { buildPhrase, type Phrase } from '../../fleet/phrase.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatList, t } from '../../text/text.ts';

/** In display order. */
const KINDS = ['canary', 'stable', 'outdated', 'rejected'] as const;

export interface SubscriberGroup {
  readonly kind: (typeof KINDS)[number];
  /** The release that the instances run or, for `rejected`, the release that they rejected. */
  readonly release: number;
  readonly rows: readonly Row[];
}

const getDueRelease = (state: ReleasedState, { subscriber }: Row): number => subscriber?.due ?? state.record.release;

/** Undefined if the instance reports the release that it is due, but is not updated. */
export function getRunningRelease(state: ReleasedState, row: Row): number | undefined {
  const due = getDueRelease(state, row);
  if (row.state === 'updated') return due;
  return row.subscriber?.runs === due ? undefined : row.subscriber?.runs;
}

export function groupRows(state: ReleasedState, rows: readonly Row[]): readonly SubscriberGroup[] {
  const groups = new Map<string, SubscriberGroup & { rows: Row[] }>();
  for (const row of rows) {
    const rejection = row.subscriber?.rejection;
    const release = rejection?.release ?? getRunningRelease(state, row);
    if (release === undefined) continue;
    const kind = rejection === undefined ? classifyRelease(state, release) : 'rejected';
    const group = groups.get(`${kind} ${release}`) ?? { kind, release, rows: [] };
    group.rows.push(row);
    groups.set(`${kind} ${release}`, group);
  }
  return [...groups.values()].sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || b.release - a.release);
}

function classifyRelease(state: ReleasedState, release: number): SubscriberGroup['kind'] {
  if (release === getCanaryRelease(state)) return 'canary';
  return release === state.record.release ? 'stable' : 'outdated';
}

export const countUpdated = (rows: readonly Row[]): number => rows.filter(({ state }) => state === 'updated').length;

/** The group's instances that its rollout is for. A canary's rollout is only for the canaries. */
export function listTargetRows(state: ReleaseState, group: GroupProgress, rows: readonly Row[]): Row[] {
  const own = rows.filter((row) => row.group === group);
  if (state.kind !== 'canary') return own;
  const isCanary = ({ subscriber, halts }: Row): boolean =>
    subscriber?.due === state.canary.release ||
    (halts ?? []).some(({ record }) => record && isCanaryTrack(record.change.track));
  const canaries = own.filter(isCanary);
  return canaries.length > 0 && own.every((row) => isCanary(row) || isFinished(row)) ? canaries : own;
}

export function isCanaryRejected(state: ReleasedState, subscribers: readonly Subscriber[]): boolean {
  return state.kind === 'canary' && findCanaryFailure(state, subscribers)?.kind === 'rejected';
}

const NAMES_MAX = 4;

export function formatNames(instances: readonly Pick<Row, 'name'>[]): string {
  const names = instances.slice(0, NAMES_MAX).map(({ name }) => escapeInvisible(name));
  const more = instances.length - names.length;
  return formatList(more === 0 ? names : [...names, t('{n} more', { n: more })]);
}

/** `canarySince` is the canary's start time, or undefined until its release has been loaded. */
export function summarize(state: ReleasedState, rows: readonly Row[], canarySince: number | undefined): Phrase {
  const canary = getCanaryRelease(state);
  const time = canarySince === undefined ? undefined : formatDayAndTime(canarySince);
  // During a canary, only rejections of the canary release affect the next step.
  const rejected = groupRows(state, rows).find(
    ({ kind, release }) => kind === 'rejected' && release === (canary ?? release),
  );
  if (rejected !== undefined) return summarizeRejection(rejected, time);
  const release = canary ?? state.record.release;
  const due = rows.filter((row) => getDueRelease(state, row) === release);
  const values = { release, n: countUpdated(due), all: due.length };
  if (canary !== undefined) {
    return time === undefined || due.length === 0
      ? buildPhrase(t('Release {release} is in canary.'), values)
      : buildPhrase(t('Release {release} has been in canary since {time}, running on {n}/{all} canary instances.'), {
          ...values,
          time,
        });
  }
  return due.length === 0
    ? buildPhrase(t('Release {release} is stable.'), values)
    : buildPhrase(t('Release {release} is stable, running on {n}/{all} instances.'), values);
}

function summarizeRejection({ release, rows }: SubscriberGroup, time: string | undefined): Phrase {
  const n = rows.length;
  const who = n === 1 ? formatNames(rows) : t('{n} instances', { n });
  return time === undefined
    ? buildPhrase(t('*{who} rejected release {release}.*'), { who, release })
    : buildPhrase(t('*{who} rejected release {release}*, in canary since {time}.'), { who, release, time });
}
