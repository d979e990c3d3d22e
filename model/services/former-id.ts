import type { Instance } from './instance.ts';

/**
 * Whether `other` was the store ID of the same Consul registration before version 0.3.0, or before its port changed. An
 * override under such an ID still applies.
 */
export function isFormerId({ id, consul }: Pick<Instance, 'id' | 'consul'>, other: string): boolean {
  if (consul === undefined || other === id) return false;
  return other === consul.formerId || (id !== consul.id && stripPort(other) === stripPort(id));
}

export const stripPort = (id: string): string => id.replace(/:\d+$/, ':');
