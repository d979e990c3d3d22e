import { isDenial } from '../../client/kv/denial.ts';
import type { Context } from '../context/context.ts';

/** Awaits the cluster's validation of planned writes. A user with read access may still preview them. */
export async function warnIfDenied(context: Context, validation: Promise<unknown>): Promise<void> {
  await validation.catch((error: unknown) => {
    if (!isDenial(error)) throw error;
    context.warnOnce(`Warning: the cluster has not validated this plan: ${error.message}`);
  });
}
