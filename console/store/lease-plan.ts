/** Decides which lease a restored key gets. */
import type { Pair } from './keys.ts';
import { rpc } from './session.ts';

export interface LeasePlan {
  /** The lease to attach the key to. */
  readonly lease?: string;
  /** The key would become permanent, so the user must confirm the write. */
  readonly losesLease: boolean;
}

/**
 * Plans the restore of a value that had `lease`. As with `rosterctl restore`, the key gets that lease back if it is
 * still alive. A key that has a lease now keeps it.
 */
export async function planLease(lease: string | undefined, current: Pair | undefined): Promise<LeasePlan> {
  if (lease === undefined || lease === '0' || (current?.lease ?? '0') !== '0') return { losesLease: false };
  const { TTL } = await rpc<{ TTL?: string }>('lease/timetolive', { ID: lease });
  return Number(TTL ?? 0) < 0 ? { losesLease: true } : { lease, losesLease: false };
}
