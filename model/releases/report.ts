/** An application's report of the releases it runs and rejects. Renderer reports have the same two fields. */
import { isObject, isRecordOf } from '../json.ts';

/** Followed by the instance name. The value is an {@link ApplicationReport} as JSON. */
export const PROGRAMS_PREFIX = '/_roster/programs/';

export interface Rejection {
  readonly release: number;
  readonly why: string;
}

/** Both fields are indexed by the prefix of the configuration. */
export interface ReleaseReport {
  /** 0 if the configuration has no releases. */
  readonly runs: Readonly<Record<string, number>>;
  /** Releases that the instance should run but cannot use. */
  readonly refuses: Readonly<Record<string, Rejection>>;
}

export interface ApplicationReport extends ReleaseReport {
  /** For selecting canaries, such as a zone. */
  readonly labels: Readonly<Record<string, string>>;
}

/** Returns undefined if either field is invalid. */
export function parseReleaseReport(runs: unknown, refuses: unknown): ReleaseReport | undefined {
  const isValid = isRecordOf(runs, (value) => typeof value === 'number') && isRecordOf(refuses, isRejection);
  return isValid ? ({ runs, refuses } as ReleaseReport) : undefined;
}

const isRejection = (value: unknown): boolean =>
  isObject(value) && typeof value.release === 'number' && typeof value.why === 'string';
