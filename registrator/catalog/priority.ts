import type { Instance } from '../../model/services/instance.ts';

export const PRIORITY_DEFAULT = 1;

/** Returns the attribute `priority`. Clients use the services with the lowest one, while these can be reached. */
export function priorityOf({ attrs }: Pick<Instance, 'attrs'>): number {
  return uint16(attrs.priority, PRIORITY_DEFAULT);
}

export function uint16(value: number | string | undefined, otherwise: number): number {
  const number = Number(value ?? otherwise);
  return Number.isInteger(number) && number >= 0 ? Math.min(number, 65_535) : otherwise;
}
