/** An override changes an instance's state or weight remotely. The instance's agent applies it. */
import { InvalidRecord, invalidField, parseObject } from '../invalid-record.ts';
import { isIntegerUpTo, isOneOf } from '../json.ts';

/** Followed by `<name>/<id>`. */
export const OVERRIDES_PREFIX = '/_roster/overrides/';
export const OVERRIDE_WEIGHT_MAX = 65_535;

const STATES = ['draining', 'maintenance'] as const;
export type OverrideState = (typeof STATES)[number];

/** Do not add fields: agents ignore any override that contains an unknown field. */
export interface Override {
  readonly state?: OverrideState | undefined;
  /** Replaces the `weight` attribute. */
  readonly weight?: number | undefined;
}

export function parseOverride(text: string): Override | InvalidRecord {
  const fields = parseObject(text);
  if (fields instanceof InvalidRecord) return fields;
  const { state, weight, ...others } = fields;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) return new InvalidRecord(`unknown field ${JSON.stringify(unknown.slice(0, 100))}`);
  if (state !== undefined && !isOneOf(state, STATES)) return invalidField('state', STATES.join(' or '));
  if (weight !== undefined && !isIntegerUpTo(weight, OVERRIDE_WEIGHT_MAX)) {
    return invalidField('weight', `an integer from 0 to ${OVERRIDE_WEIGHT_MAX}`);
  }
  return { state, weight };
}

/** Returns undefined if nothing is overridden, in which case the key is deleted. */
export function serializeOverride({ state, weight }: Override): string | undefined {
  return state === undefined && weight === undefined ? undefined : JSON.stringify({ state, weight });
}
