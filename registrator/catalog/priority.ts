import type { Instance } from '../../model/services/instance.ts';

export const PRIORITY_DEFAULT = 1;

/**
 * Returns the `priority` attribute. Clients prefer the instances with the lowest value as long as they are reachable.
 */
export function priorityOf({ attrs }: Pick<Instance, 'attrs'>): number {
  return uint16(attrs.priority, PRIORITY_DEFAULT);
}

export function uint16(value: number | string | undefined, otherwise: number): number {
  const number = Number(value ?? otherwise);
  return Number.isInteger(number) && number >= 0 ? Math.min(number, 65_535) : otherwise;
}
