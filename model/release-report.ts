/** The releases that an application or renderer runs, and those that it has rejected. */

import { isObject, isRecordOf } from './json.ts';

/** Part of a renderer's error if its service is down, and so has rejected nothing. */
export const OUTAGE_REASON = 'the previous files do not work either';

export interface Rejection {
  readonly release: number;
  readonly why: string;
}

/** Both fields are keyed by configuration prefix. */
export interface ReleaseReport {
  /** 0 if the configuration has no releases. */
  readonly runs: Readonly<Record<string, number>>;
  /** Releases that the instance should run but cannot use. */
  readonly refuses: Readonly<Record<string, Rejection>>;
}

/** Returns undefined if either field is invalid. */
export function parseReleaseReport(runs: unknown, refuses: unknown): ReleaseReport | undefined {
  const isValid = isRecordOf(runs, (value) => typeof value === 'number') && isRecordOf(refuses, isRejection);
  return isValid ? ({ runs, refuses } as ReleaseReport) : undefined;
}

export const isRejection = (value: unknown): boolean =>
  isObject(value) && typeof value.release === 'number' && typeof value.why === 'string';
