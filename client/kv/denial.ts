/**
 * Detects missing permissions. The store's "permission denied" error does not name a key, so these functions identify
 * it.
 */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { byteStringToUtf8, prefixEnd } from '../../core/util/bytes.ts';
import type { RequestOp } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient } from './api.ts';
import type { RequestRange } from './key.ts';
import { get } from './txn.ts';

type Client = Pick<EtcdClient, 'txn'>;

/** How long to wait after a denial before checking whether the permission has been granted. */
export const DENIED_RETRY_MS = 60_000;

export const isDenial = (error: unknown): error is RosterError =>
  error instanceof RosterError && error.status === GrpcStatus.PERMISSION_DENIED;

export function ignoreDenial(error: unknown): undefined {
  if (!isDenial(error)) throw error;
}

/** Returns a copy of `error` whose message names the denied range. */
export function annotateDenial(
  error: RosterError,
  access: 'read' | 'write',
  { key, range_end }: Partial<RequestRange>,
): RosterError {
  const [start = '', end = ''] = [key, range_end].map((bound) => JSON.stringify(byteStringToUtf8(bound ?? '')));
  const isPrefix = range_end === prefixEnd(key ?? '');
  const range = isPrefix ? `the prefix ${start}` : range_end ? `the range from ${start} to ${end}` : `the key ${start}`;
  return new RosterError(error.code, error.status, `${error.message}: cannot ${access} ${range}`, { cause: error });
}

/**
 * Checks permission without side effects. The store authorizes both branches of a transaction, but with no conditions
 * the failure branch never runs.
 */
export async function isPermitted(client: Client, operation: RequestOp, options: CallOptions): Promise<boolean> {
  return (await client.txn({ failure: [operation] }, options).catch(ignoreDenial)) !== undefined;
}

export async function filterReadable<R extends RequestRange>(
  client: Client,
  ranges: readonly R[],
  options: CallOptions,
): Promise<R[]> {
  const readable: R[] = [];
  for (const range of ranges) if (await isPermitted(client, get(range), options)) readable.push(range);
  return readable;
}

/** Rethrows `error`. A denial is first annotated with the first of `operations` that the user may not perform. */
export async function rethrowWithDeniedRange(
  error: unknown,
  client: Client,
  operations: readonly RequestOp[],
  options: CallOptions,
): Promise<never> {
  if (!isDenial(error)) throw error;
  for (const operation of operations) {
    if (operations.length > 1 && (await isPermitted(client, operation, options).catch(() => true))) continue;
    const { request_range, request_put, request_delete_range, request_txn } = operation;
    if (request_txn !== undefined) return rethrowWithDeniedRange(error, client, request_txn.success, options);
    throw annotateDenial(
      error,
      request_range ? 'read' : 'write',
      request_range ?? request_put ?? request_delete_range ?? {},
    );
  }
  throw error;
}
