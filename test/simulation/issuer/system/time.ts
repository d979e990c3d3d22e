import { nowMs } from '../../outages/platform/scheduler.ts';
import { EPOCH_MS } from '../../outages/platform/timers.ts';

export const SECOND_MS = 1_000;
export const MINUTE_MS = 60 * SECOND_MS;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

/** The true time, in Unix milliseconds. `Date.now()` is a renderer's own clock, which may be wrong. */
export const now = (): number => EPOCH_MS + nowMs();
