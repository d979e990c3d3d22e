/** Runtime argument validation for JavaScript callers, who get no compile-time checks. */
import { GrpcStatus, otherError, type RosterError } from '../../core/errors.ts';
import { type OptionNames, type OtherNames, optionCheck } from '../options/option-names.ts';
import type { CallOptions, CallTarget } from './api.ts';

/** The options that every call accepts. */
export const CALL_NAMES: OptionNames<CallTarget> = {
  signal: 'call',
  timeoutMs: 'call',
  reason: 'call',
  endpoint: 'call',
};

/** Creates a validator that throws INVALID_ARGUMENT for an invalid option name. See option-names.ts. */
export function namesCheck<Options extends object>(
  names: OptionNames<Options>,
  others?: OtherNames,
): (call: string, options: Options | undefined) => void {
  return optionCheck(names, (text) => otherError(GrpcStatus.INVALID_ARGUMENT, text), others);
}

export const checkCallNames = namesCheck<CallTarget>(CALL_NAMES);

/** Throws INVALID_ARGUMENT, naming the invalid option. */
export function checkCall({ signal, timeoutMs }: CallOptions = {}): void {
  if (signal !== undefined && typeof signal?.addEventListener !== 'function') {
    const hint = (signal as unknown) instanceof AbortController ? '; pass its .signal property' : '';
    throw wrong('signal', 'an AbortSignal', signal, hint);
  }
  if (timeoutMs !== undefined && (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs))) {
    throw wrong('timeoutMs', 'a number of milliseconds', timeoutMs);
  }
}

/** Creates the error for an argument `name` that does not match the `expected` description. */
export function wrong(name: string, wanted: string, got: unknown, hint = ''): RosterError {
  const isObject = typeof got === 'object' && got !== null;
  const told = isObject ? (got.constructor?.name ?? 'object') : typeof got === 'string' ? JSON.stringify(got) : got;
  return otherError(GrpcStatus.INVALID_ARGUMENT, `${name} must be ${wanted}, not ${String(told)}${hint}`);
}

/** Creates the error for two mutually exclusive options. */
export function conflicting(name: string, other: string): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, `${name} and ${other} cannot be used together`);
}

/** Throws unless `name` is a valid key segment. */
export function checkName(what: string, name: unknown): void {
  if (typeof name !== 'string' || name === '' || /[/\p{Cc}]/u.test(name)) {
    throw wrong(what, 'a non-empty string without "/" or control characters', name);
  }
}

/** Throws unless `work` is a function. */
export function checkWork(work: unknown): void {
  if (typeof work !== 'function') throw wrong('work', 'a function', work);
}

/** Throws unless `signal` is an AbortSignal. Used for calls that can only be stopped by their signal. */
export function checkSignal(signal: unknown): void {
  if (signal === undefined) throw wrong('signal', 'an AbortSignal', signal);
  checkCall({ signal: signal as AbortSignal });
}
