import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { formatDuration } from '../text/quantities.ts';
import { formatNumber, t } from '../text/text.ts';

export interface TimeLeft {
  readonly seconds: number;
  readonly granted: number;
  /** When the TTL was read, from `Date.now()`. */
  readonly at: number;
}

/** A lease below this fraction of its granted TTL is not being renewed properly. */
const LOW_TTL_FRACTION = 1 / 3;

export const isTtlLow = (time: TimeLeft, now = Date.now()): boolean =>
  computeSecondsLeft(time, now) < time.granted * LOW_TTL_FRACTION;

export const formatTimeLeft = (seconds: number): string =>
  seconds < 120 ? `${formatNumber(seconds)} ${t('s')}` : formatDuration(seconds);

/** Counts down to the earliest of `times`. */
export function Countdown({ times }: { times: readonly TimeLeft[] }): JSX.Element {
  const now = useClock();
  const [first] = [...times].sort((a, b) => computeSecondsLeft(a, now) - computeSecondsLeft(b, now));
  if (first === undefined) return <span class="none">·</span>;
  const left = Math.min(first.granted, computeSecondsLeft(first, now));
  return <span class={left < first.granted * LOW_TTL_FRACTION ? 'ttl low' : 'ttl'}>{formatTimeLeft(left)}</span>;
}

function useClock(): number {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return now;
}

export function computeSecondsLeft({ seconds, at }: TimeLeft, now: number): number {
  return Math.max(0, Math.round(seconds - (now - at) / 1000));
}
