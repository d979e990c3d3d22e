/** Replaces an operation's symbolic values with the concrete values for its server at send time. */
import { NO_LEASE, type Symbolic } from './operations.ts';

export interface ResolveContext {
  readonly leaseIds: ReadonlyMap<number, bigint>;
  /** Returns the base revision that an offset is added to. */
  revision(name: string): number;
  /** Called if the request contains a large value. */
  onFill(): void;
}

/** Returns the request with all symbolic values resolved. */
export function resolveSymbolic<T extends object>(
  symbolic: Symbolic<T>,
  { leaseIds, revision, onFill }: ResolveContext,
): Partial<T> {
  const walk = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
    if (Array.isArray(value)) return value.map(walk);
    if ('fill' in value) {
      onFill();
      return Buffer.alloc(value.fill as number, 'x');
    }
    if ('leaseIn' in value) return leaseIds.get(value.leaseIn as number) ?? NO_LEASE;
    if ('revisionOf' in value) {
      return revision(value.revisionOf as string) + (value as unknown as { plus: number }).plus;
    }
    return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, walk(field)]));
  };
  return walk(symbolic) as Partial<T>;
}
