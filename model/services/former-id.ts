import type { Instance } from './instance.ts';

/**
 * Whether `other` is this Consul registration's `formerId`, or the store ID that it had before its port changed.
 * Overrides stored under a former ID still apply.
 */
export function isFormerId({ id, consul }: Pick<Instance, 'id' | 'consul'>, other: string): boolean {
  if (consul === undefined || other === id) return false;
  return other === consul.formerId || (id !== consul.id && stripPort(other) === stripPort(id));
}

export const stripPort = (id: string): string => id.replace(/:\d+$/, ':');
