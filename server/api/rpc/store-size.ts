/** The store size reported to etcd clients and alerts, which compare it with the quota. */
import type { RpcContext } from './context.ts';

export interface StoreSize {
  readonly totalBytes: number;
  readonly inUseBytes: number;
}

/** Reported for an empty store, because JSON omits zero values and etcd clients expect a size. */
const PAGE_BYTES = 4096;

/**
 * Both values are the size that counts against the quota. Clients treat any difference between them as space that
 * defragmentation could reclaim, and there is no such space.
 */
export function computeStoreSize({ machine }: Pick<RpcContext, 'machine'>): StoreSize {
  const bytes = Math.max(machine.usedBytes, PAGE_BYTES);
  return { totalBytes: bytes, inUseBytes: bytes };
}
