import { isObject, tryParseJson } from './json.ts';

/** Returned by a parser for an unusable value. Anyone with write permission may have stored that value. */
export class InvalidRecord {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

export function parseObject(text: string): Readonly<Record<string, unknown>> | InvalidRecord {
  const value = tryParseJson(text);
  if (value === undefined) return new InvalidRecord('the value is not valid JSON');
  return isObject(value) ? value : new InvalidRecord('the value must be a JSON object');
}

export function invalidField(name: string, expected: string): InvalidRecord {
  return new InvalidRecord(`${name} must be ${expected}`);
}
