import type { Instance } from '../../model/services/instance.ts';

export const PRIORITY_DEFAULT = 1;

/**
 * Returns the `priority` attribute. Clients prefer the instances with the lowest value as long as they are reachable.
 */
export function parsePriority({ attrs }: Pick<Instance, 'attrs'>): number {
  return toUint16(attrs.priority, PRIORITY_DEFAULT);
}

export function toUint16(value: number | string | undefined, fallback: number): number {
  const number = Number(value ?? fallback);
  return Number.isInteger(number) && number >= 0 ? Math.min(number, 65_535) : fallback;
}
