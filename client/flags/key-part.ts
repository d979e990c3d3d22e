import { InvalidArgumentError } from 'commander';
import { findNameError, trimAndUnquote } from '../../model/services/name-rules.ts';

/** Parses a service name or ID, using the same rules as for containers and service files. */
export function parseKeyPart(text: string): string {
  const part = trimAndUnquote(text);
  const fault = findNameError(part);
  if (fault === undefined) return part;
  throw new InvalidArgumentError(`The value is not allowed because ${fault}.`);
}
