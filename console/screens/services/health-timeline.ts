/** Converts an instance's recent health history into time spans for drawing. */
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import type { Bytes } from '../../store/bytes.ts';
import { parseInstanceId } from './recoveries.ts';
import type { ServiceHistory } from './service-history.ts';

interface Span {
  readonly kind: 'ok' | 'bad' | 'off';
  /** Unix time in milliseconds. */
  readonly from: number;
  readonly to: number;
}

export interface HealthTimeline {
  readonly spans: readonly Span[];
  /** When the instance entered its current state. Undefined if the history does not go back that far. */
  readonly since: number | undefined;
}

export function buildTimeline(
  { id, state, since }: InstanceStatus,
  past: ServiceHistory,
  from: number,
  now: number,
): HealthTimeline {
  if (state === 'invalid' || state === 'expired' || state === 'held') return { spans: [], since };
  const failed = findFailureSpans(id, past, now);
  const decision = past.decided.find((each) => each.id === id && each.before.state !== each.after.state);
  const outOfServiceAt = state === 'draining' || state === 'maintenance' ? decision?.change.time : undefined;
  const registeredAt = findRegistrationTime(id, past);
  const gaps = findGaps(id, past);
  const start = Math.max(from, past.completeSince, Math.min(registeredAt ?? from, ...failed.map((span) => span.from)));
  // Unless a recorded change explains the current state, there is no evidence that the instance was healthy earlier.
  const isExplained = state === 'up' || outOfServiceAt !== undefined || (state === 'failing' && failed.length > 0);
  const spans: Span[] = [
    ...splitAtGaps({ kind: isExplained ? 'ok' : 'off', from: start, to: outOfServiceAt ?? now }, gaps),
    ...failed.map((span): Span => ({ ...span, from: Math.max(from, span.from) })),
    ...(outOfServiceAt === undefined ? [] : [{ kind: 'off' as const, from: Math.max(from, outOfServiceAt), to: now }]),
  ];
  const passedAt = failed[0] === undefined || state !== 'up' ? undefined : failed[0].to;
  const decidedAt = state === 'up' && decision?.after.state === undefined ? decision?.change.time : undefined;
  const transitions = [passedAt, decidedAt, ...(state === 'up' ? [registeredAt, ...gaps.map(({ to }) => to)] : [])]
    .filter((time) => time !== undefined)
    .filter((time) => time >= past.completeSince);
  const found =
    state === 'failing' ? since : (outOfServiceAt ?? (transitions.length === 0 ? undefined : Math.max(...transitions)));
  return { spans: spans.filter((span) => span.to > from && span.to > span.from), since: found };
}

/** Returns the periods in which a key was missing, such as after an expiry, ordered by start time. Gaps can overlap. */
function findGaps(id: string, { registered }: ServiceHistory): Span[] {
  const gaps: Span[] = [];
  const returnedAt = new Map<Bytes, number>();
  for (const { key, type, time } of registered) {
    if (parseInstanceId(key) !== id || time === undefined) continue;
    const to = returnedAt.get(key);
    if (type === 'put') returnedAt.set(key, time);
    else if (to !== undefined) gaps.unshift({ kind: 'off', from: time, to });
  }
  return gaps;
}

/** Replaces the parts of `span` that overlap a gap. */
function splitAtGaps(span: Span, gaps: readonly Span[]): Span[] {
  const parts: Span[] = [];
  let at = span.from;
  for (const gap of gaps) {
    const [from, to] = [Math.max(at, gap.from), Math.min(span.to, gap.to)];
    if (from >= to) continue;
    parts.push({ ...span, from: at, to: from }, { ...gap, from, to });
    at = to;
  }
  return [...parts, { ...span, from: at }];
}

/** Returns the periods in which the instance was unhealthy, newest first. */
function findFailureSpans(id: string, { failures, registered }: ServiceHistory, now: number): Span[] {
  const spans: Span[] = [];
  let end = now;
  for (const { key, type, created, time, recovered } of failures) {
    if (parseInstanceId(key) !== id || time === undefined) continue;
    if (type === 'delete') {
      // A failure lasts until the instance is seen healthy, even across an agent restart.
      end = recovered === false ? (spans.at(-1)?.from ?? findNextRegistration(id, registered, time) ?? now) : time;
    } else if (created) spans.push({ kind: 'bad', from: time, to: end });
  }
  return spans;
}

const findNextRegistration = (
  id: string,
  registered: ServiceHistory['registered'],
  after: number,
): number | undefined =>
  registered.findLast(({ key, type, time = 0 }) => type === 'put' && time > after && parseInstanceId(key) === id)?.time;

/** Returns the registration time, or undefined if it predates the retained history. */
function findRegistrationTime(id: string, { registered }: ServiceHistory): number | undefined {
  const first = registered.filter(({ key }) => parseInstanceId(key) === id).at(-1);
  return first?.created === true ? first.time : undefined;
}
