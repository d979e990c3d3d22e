/** Parses and validates an instance's `hold` attribute. */
import { parseDuration } from '../../lib/flags/duration.ts';
import type { Instance } from '../../model/services/instance.ts';

/** Returns the marker's `fixedMs`. Any value other than `true` or a duration opts out, so a typo fails safe. */
export function readHoldAttribute({ hold = 'true' }: Instance['attrs']): number | undefined {
  if (hold.toLowerCase() === 'true') return undefined;
  return Math.min(Math.ceil(parseDuration(hold) ?? 0), Number.MAX_SAFE_INTEGER);
}

/** Returns a warning if an unrecognized value implicitly disables holds. The attribute name is case-insensitive. */
export function checkHoldAttribute(attrs: Instance['attrs']): string | undefined {
  const [, hold = 'true'] = Object.entries(attrs).findLast(([name]) => name.toLowerCase() === 'hold') ?? [];
  if (/^(?:true|false)$/i.test(hold) || parseDuration(hold) !== undefined) return undefined;
  return `hold = ${JSON.stringify(hold)} turns off outage protection; expected true, false or a duration such as "5m"`;
}
