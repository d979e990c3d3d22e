/** Runtime argument validation for JavaScript callers, who get no compile-time checks. */
import { GrpcStatus, otherError, type RosterError } from '../../core/errors.ts';
import { createOptionValidator, type OptionAliases, type OptionNames } from '../options/option-names.ts';
import type { CallOptions, CallTarget } from './api.ts';

/** The options that every call accepts. */
export const CALL_OPTION_NAMES: OptionNames<CallTarget> = {
  signal: 'call',
  timeoutMs: 'call',
  reason: 'call',
  endpoint: 'call',
};

/** Creates a validator that throws INVALID_ARGUMENT for an invalid option name. See option-names.ts. */
export function createOptionNameCheck<Options extends object>(
  names: OptionNames<Options>,
  aliases?: OptionAliases,
): (call: string, options: Options | undefined) => void {
  return createOptionValidator(names, (text) => otherError(GrpcStatus.INVALID_ARGUMENT, text), aliases);
}

export const checkCallOptionNames = createOptionNameCheck<CallTarget>(CALL_OPTION_NAMES);

/** Throws INVALID_ARGUMENT, naming the invalid option. */
export function checkCallOptions({ signal, timeoutMs }: CallOptions = {}): void {
  if (signal !== undefined && typeof signal?.addEventListener !== 'function') {
    const hint = (signal as unknown) instanceof AbortController ? '; pass its .signal property' : '';
    throw invalidOption('signal', 'an AbortSignal', signal, hint);
  }
  if (timeoutMs !== undefined && (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs))) {
    throw invalidOption('timeoutMs', 'a number of milliseconds', timeoutMs);
  }
}

/** Creates the error for an argument `name` that does not match the `expected` description. */
export function invalidOption(name: string, expected: string, actual: unknown, hint = ''): RosterError {
  const isObject = typeof actual === 'object' && actual !== null;
  const description = isObject
    ? (actual.constructor?.name ?? 'object')
    : typeof actual === 'string'
      ? JSON.stringify(actual)
      : actual;
  return otherError(GrpcStatus.INVALID_ARGUMENT, `${name} must be ${expected}, not ${String(description)}${hint}`);
}

/** Creates the error for two mutually exclusive options. */
export function conflictingOptionsError(name: string, other: string): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, `${name} and ${other} cannot be used together`);
}

/** Throws unless `name` is a valid key segment. */
export function checkName(optionName: string, name: unknown): void {
  if (typeof name !== 'string' || name === '' || /[/\p{Cc}]/u.test(name)) {
    throw invalidOption(optionName, 'a non-empty string without "/" or control characters', name);
  }
}

/** Throws unless `work` is a function. */
export function checkCallback(work: unknown): void {
  if (typeof work !== 'function') throw invalidOption('work', 'a function', work);
}

/** Throws unless `signal` is an AbortSignal. Used for calls that can only be stopped by their signal. */
export function checkSignal(signal: unknown): void {
  if (signal === undefined) throw invalidOption('signal', 'an AbortSignal', signal);
  checkCallOptions({ signal: signal as AbortSignal });
}
