/** Groups a configuration's subscribers by release and summarizes them in a headline. */
import { getCanaryRelease, type ReleasedState } from '../../../model/releases/state.ts';
import { findCanaryFailure, type Subscriber } from '../../../model/releases/subscribers.ts';
import { buildPhrase, type Phrase } from '../../fleet/phrase.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatList, t } from '../../text/text.ts';

/** In display order. */
const KINDS = ['canary', 'stable', 'outdated', 'rejected'] as const;

export interface Group {
  readonly kind: (typeof KINDS)[number];
  /** The release that the subscribers run or, for `rejected`, the release that they rejected. */
  readonly release: number;
  readonly subscribers: readonly Subscriber[];
}

export function groupSubscribers(state: ReleasedState, subscribers: readonly Subscriber[]): readonly Group[] {
  const groups = new Map<string, Group & { subscribers: Subscriber[] }>();
  for (const subscriber of subscribers) {
    const kind = classifySubscriber(state, subscriber);
    const release = subscriber.rejection?.release ?? subscriber.runs;
    const group = groups.get(`${kind} ${release}`) ?? { kind, release, subscribers: [] };
    group.subscribers.push(subscriber);
    groups.set(`${kind} ${release}`, group);
  }
  return [...groups.values()].sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || b.release - a.release);
}

function classifySubscriber(state: ReleasedState, { runs, rejection }: Subscriber): Group['kind'] {
  if (rejection !== undefined) return 'rejected';
  if (runs === getCanaryRelease(state)) return 'canary';
  return runs === state.record.release ? 'stable' : 'outdated';
}

export function isCanaryRejected(state: ReleasedState, subscribers: readonly Subscriber[]): boolean {
  return state.kind === 'canary' && findCanaryFailure(state, subscribers)?.kind === 'rejected';
}

const NAMES_MAX = 4;

export function formatNames(subscribers: readonly Pick<Subscriber, 'name'>[]): string {
  const names = subscribers.slice(0, NAMES_MAX).map(({ name }) => name);
  const more = subscribers.length - names.length;
  return formatList(more === 0 ? names : [...names, t('{n} more', { n: more })]);
}

/** `canarySince` is the canary's start time, or undefined until its release has been loaded. */
export function summarize(
  state: ReleasedState,
  subscribers: readonly Subscriber[],
  canarySince: number | undefined,
): Phrase {
  const canary = getCanaryRelease(state);
  const time = canarySince === undefined ? undefined : formatDayAndTime(canarySince);
  // During a canary, only rejections of the canary release affect the next step.
  const rejected = groupSubscribers(state, subscribers).find(
    ({ kind, release }) => kind === 'rejected' && release === (canary ?? release),
  );
  if (rejected !== undefined) return summarizeRejection(rejected, time);
  const release = canary ?? state.record.release;
  const due = subscribers.filter((subscriber) => subscriber.due === release);
  const values = { release, n: due.filter(({ runs }) => runs === release).length, all: due.length };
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

function summarizeRejection({ release, subscribers }: Group, time: string | undefined): Phrase {
  const n = subscribers.length;
  const who = n === 1 ? formatNames(subscribers) : t('{n} instances', { n });
  return time === undefined
    ? buildPhrase(t('*{who} rejected release {release}.*'), { who, release })
    : buildPhrase(t('*{who} rejected release {release}*, in canary since {time}.'), { who, release, time });
}
