import { InvalidArgumentError } from 'commander';
import { nameFault, trimmed } from '../../model/services/name-rules.ts';

/** Parses a name or id of a service, by the rules for containers and files. */
export function keyPart(text: string): string {
  const part = trimmed(text);
  const fault = nameFault(part);
  if (fault === undefined) return part;
  throw new InvalidArgumentError(`The value is not allowed because ${fault}.`);
}
