import { isDenial } from '../../client/kv/denial.ts';
import type { Context } from '../context/context.ts';

/**
 * Waits for the cluster to validate the planned writes. Permission errors become warnings, so read-only users can still
 * preview a plan.
 */
export async function warnIfDenied(context: Context, validation: Promise<unknown>): Promise<void> {
  await validation.catch((error: unknown) => {
    if (!isDenial(error)) throw error;
    context.warnOnce(`Warning: the cluster has not validated this plan: ${error.message}`);
  });
}
