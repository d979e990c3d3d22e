/** Converts an instance's recent health history into time spans for drawing. */
import type { Instance } from '../../fleet/services.ts';
import type { Bytes } from '../../store/bytes.ts';
import type { Past } from './past.ts';
import { idOf } from './recoveries.ts';

export interface Span {
  readonly kind: 'ok' | 'bad' | 'off';
  /** Unix time in milliseconds. */
  readonly from: number;
  readonly to: number;
}

export interface Course {
  readonly spans: readonly Span[];
  /** When the instance entered its current state. Undefined if the history does not go back that far. */
  readonly since: number | undefined;
}

export function courseOf({ id, state, since }: Instance, past: Past, from: number, now: number): Course {
  if (state === 'invalid' || state === 'expired' || state === 'held') return { spans: [], since };
  const failed = failuresOf(id, past, now);
  const decision = past.decided.find((each) => each.id === id && each.before.state !== each.after.state);
  const out = state === 'draining' || state === 'maintenance' ? decision?.change.time : undefined;
  const began = beginningOf(id, past);
  const gaps = gapsOf(id, past);
  const start = Math.max(from, past.completeSince, Math.min(began ?? from, ...failed.map((span) => span.from)));
  // Unless a recorded change explains the current state, there is no evidence that the instance was healthy earlier.
  const isExplained = state === 'up' || out !== undefined || (state === 'failing' && failed.length > 0);
  const spans: Span[] = [
    ...interrupt({ kind: isExplained ? 'ok' : 'off', from: start, to: out ?? now }, gaps),
    ...failed.map((span): Span => ({ ...span, from: Math.max(from, span.from) })),
    ...(out === undefined ? [] : [{ kind: 'off' as const, from: Math.max(from, out), to: now }]),
  ];
  const passedAt = failed[0] === undefined || state !== 'up' ? undefined : failed[0].to;
  const decidedAt = state === 'up' && decision?.after.state === undefined ? decision?.change.time : undefined;
  const turns = [passedAt, decidedAt, ...(state === 'up' ? [began, ...gaps.map(({ to }) => to)] : [])]
    .filter((time) => time !== undefined)
    .filter((time) => time >= past.completeSince);
  const found = state === 'failing' ? since : (out ?? (turns.length === 0 ? undefined : Math.max(...turns)));
  return { spans: spans.filter((span) => span.to > from && span.to > span.from), since: found };
}

/** Returns the periods in which a key was missing, such as after an expiry, ordered by start time. Gaps can overlap. */
function gapsOf(id: string, { registered }: Past): Span[] {
  const gaps: Span[] = [];
  const returnedAt = new Map<Bytes, number>();
  for (const { key, type, time } of registered) {
    if (idOf(key) !== id || time === undefined) continue;
    const to = returnedAt.get(key);
    if (type === 'put') returnedAt.set(key, time);
    else if (to !== undefined) gaps.unshift({ kind: 'off', from: time, to });
  }
  return gaps;
}

/** Replaces the parts of `span` that overlap a gap. */
function interrupt(span: Span, gaps: readonly Span[]): Span[] {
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
function failuresOf(id: string, { failures, registered }: Past, now: number): Span[] {
  const spans: Span[] = [];
  let end = now;
  for (const { key, type, created, time, recovered } of failures) {
    if (idOf(key) !== id || time === undefined) continue;
    if (type === 'delete') {
      // A failure lasts until the instance is seen healthy, even across an agent restart.
      end = recovered === false ? (spans.at(-1)?.from ?? nextRegistration(id, registered, time) ?? now) : time;
    } else if (created) spans.push({ kind: 'bad', from: time, to: end });
  }
  return spans;
}

const nextRegistration = (id: string, registered: Past['registered'], after: number): number | undefined =>
  registered.findLast(({ key, type, time = 0 }) => type === 'put' && time > after && idOf(key) === id)?.time;

/** Returns the registration time, or undefined if it predates the retained history. */
function beginningOf(id: string, { registered }: Past): number | undefined {
  const first = registered.filter(({ key }) => idOf(key) === id).at(-1);
  return first?.created === true ? first.time : undefined;
}
