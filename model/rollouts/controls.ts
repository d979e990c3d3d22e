/**
 * The records with which operators control rollouts. Publishers cannot write under the reports prefix, so these are
 * stored next to the releases.
 */
import { isObject, isString, isStringList, parseObjectOrEmpty } from '../json.ts';
import { RELEASES_PREFIX } from '../releases/prefixes.ts';
import { toVersion, type RolloutVersion } from './change.ts';

export interface Pause {
  readonly prefix: string;
  /** The author, as claimed by the client. */
  readonly by: string;
}

/** Limits the copy of the author's name in every member record. */
const AUTHOR_LENGTH_MAX = 100;

export const formatPause = (by: string): string => JSON.stringify({ by });

/** A damaged record still pauses. */
export function parsePause(prefix: string, text: string): Pause {
  const { by } = parseObjectOrEmpty(text);
  return { prefix, by: isString(by) ? by.slice(0, AUTHOR_LENGTH_MAX) : '' };
}

export const isPause = (value: unknown): value is Pause => isObject(value) && [value.prefix, value.by].every(isString);

/** Exempts one change in one group from a rule. */
export interface Waiver {
  readonly group: string;
  readonly change: RolloutVersion;
}

export interface Resumption {
  /** The IDs of the halts that an operator has lifted. */
  readonly halts: readonly string[];
  /** These changes roll out regardless of how many instances are serving, and unhealthy instances need no proof of them. */
  readonly waivers: readonly Waiver[];
  /** These changes roll out regardless of the load balancers' findings. */
  readonly accepted: readonly Waiver[];
  /** Identifies the last restart that an operator has asked for. */
  readonly restart?: string | undefined;
}

export const formatResumeKey = (prefix: string): string => `${RELEASES_PREFIX}${prefix}resume`;

export const formatResumption = ({ halts, waivers, accepted, restart }: Resumption): string =>
  JSON.stringify({ halts, restart, ...(waivers.length > 0 && { waivers }), ...(accepted.length > 0 && { accepted }) });

export function parseResumption(text: string): Resumption {
  const { halts, waivers, accepted, restart } = parseObjectOrEmpty(text);
  return {
    halts: isStringList(halts) ? halts : [],
    waivers: toWaivers(waivers),
    accepted: toWaivers(accepted),
    restart: isString(restart) ? restart : undefined,
  };
}

function toWaivers(value: unknown): Waiver[] {
  return (Array.isArray(value) ? value.filter(isObject) : []).flatMap(({ group, change: stored }) => {
    const change = toVersion(stored);
    return isString(group) && change !== undefined ? { group, change } : [];
  });
}
