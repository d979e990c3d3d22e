import { InvalidArgumentError } from 'commander';
import { nameFault, trimmed } from '../../model/services/name-rules.ts';

/** Parses a service name or ID, using the same rules as for containers and service files. */
export function keyPart(text: string): string {
  const part = trimmed(text);
  const fault = nameFault(part);
  if (fault === undefined) return part;
  throw new InvalidArgumentError(`The value is not allowed because ${fault}.`);
}
