/** Parses numeric and ID arguments, with etcdctl's error messages. */
import { CommandError, Exit } from '../context/context.ts';
import { parseInteger } from './go-text.ts';

/** Returns a parser for an integer flag. Revisions never exceed 2^53, so a JavaScript number is sufficient. */
export function createIntegerParser(flag: string): (text: string) => number {
  return (text) => {
    const value = parseInteger(text);
    if (typeof value === 'bigint') return clampToSafeInteger(value);
    throw new CommandError(`invalid argument "${text}" for "--${flag}" flag: ${value.complaint}`);
  };
}

export function clampToSafeInteger(value: bigint): number {
  const max = BigInt(Number.MAX_SAFE_INTEGER);
  return Number(value > max ? max : value < -max ? -max : value);
}

/** Parses a hexadecimal lease ID. `label` names the argument in etcdctl's error message. */
export function parseLeaseId(text: string, label: string): bigint {
  const id = parseInteger(text, 16);
  if (typeof id === 'bigint') return id;
  throw new CommandError(`bad ${label} (${id.complaint}), expecting ID in Hex`, Exit.BAD_ARGUMENTS);
}

/** Throws unless there are exactly `count` arguments. */
export function expectArguments(args: readonly string[], count: number, message: string): void {
  if (args.length !== count) throw new CommandError(message, Exit.BAD_ARGUMENTS);
}
