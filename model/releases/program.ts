/** Which release of each configuration a program runs, as it says itself. The console reads these records, too. */
import { isObject, isRecordOf, isString, objectOf } from '../json.ts';

/** A key below this prefix has the name of a program, unique among all, and a {@link ProgramRecord} as JSON. */
export const PROGRAMS_PREFIX = '/_roster/programs/';

/** Limit on the length of a {@link Refusal}'s reason. */
export const REFUSAL_TEXT_MAX = 200;

export interface Refusal {
  readonly release: number;
  readonly why: string;
}

export interface ProgramRecord {
  /** By the prefix of the configuration; 0 if that has no releases. */
  readonly runs: Readonly<Record<string, number>>;
  /** Releases that it should run, but cannot use. */
  readonly refuses: Readonly<Record<string, Refusal>>;
  /** Such as a zone, to choose by. */
  readonly labels: Readonly<Record<string, string>>;
}

/** Returns undefined if `text` is no such record. */
export function readProgram(text: string): ProgramRecord | undefined {
  const { runs, refuses, labels } = objectOf(text);
  const parts = readParts(runs, refuses);
  if (parts === undefined || !isRecordOf(labels, isString)) return undefined;
  return { ...parts, labels } as ProgramRecord;
}

export function readParts(runs: unknown, refuses: unknown): Pick<ProgramRecord, 'runs' | 'refuses'> | undefined {
  const isValid = isRecordOf(runs, (value) => typeof value === 'number') && isRecordOf(refuses, isRefusal);
  return isValid ? ({ runs, refuses } as Pick<ProgramRecord, 'runs' | 'refuses'>) : undefined;
}

const isRefusal = (value: unknown): boolean =>
  isObject(value) && typeof value.release === 'number' && typeof value.why === 'string';
