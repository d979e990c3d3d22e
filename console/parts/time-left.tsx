import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { duration, number, t } from '../text/text.ts';

export interface TimeLeft {
  readonly seconds: number;
  readonly granted: number;
  /** When the TTL was read, from `Date.now()`. */
  readonly at: number;
}

/** A lease below this fraction of its granted TTL is not being renewed properly. */
const LOW = 1 / 3;

export const isLow = (time: TimeLeft, now = Date.now()): boolean => secondsLeft(time, now) < time.granted * LOW;

export const leftText = (seconds: number): string =>
  seconds < 120 ? `${number(seconds)} ${t('s')}` : duration(seconds);

/** Counts down to the earliest of `times`. */
export function Countdown({ times }: { times: readonly TimeLeft[] }): JSX.Element {
  const now = useClock();
  const [first] = [...times].sort((a, b) => secondsLeft(a, now) - secondsLeft(b, now));
  if (first === undefined) return <span class="none">·</span>;
  const left = Math.min(first.granted, secondsLeft(first, now));
  return <span class={left < first.granted * LOW ? 'ttl low' : 'ttl'}>{leftText(left)}</span>;
}

function useClock(): number {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return now;
}

export function secondsLeft({ seconds, at }: TimeLeft, now: number): number {
  return Math.max(0, Math.round(seconds - (now - at) / 1000));
}
