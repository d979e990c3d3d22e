/** Shared dependencies and helpers for the KV routes. */

import type { Context, ErrorHandler, MiddlewareHandler } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { isMaskedRejection } from '../../../../client/transport/login.ts';
import { GrpcStatus, RosterError } from '../../../../core/errors.ts';
import { RequestError } from '../../../request-error.ts';
import type { KeySelector } from '../access/transactions.ts';
import { type BlockingQueryLimiter, createDisconnectSignal } from '../protocol/blocking-query-limiter.ts';
import { readBlockingParams, rejectConflictingModes, rejectOtherDatacenter } from '../protocol/query.ts';
import type { ChangeTracker } from './changes.ts';
import { ROOT } from './entry.ts';
import type { KvAccess } from './kv-access.ts';
import type { Sessions } from './sessions.ts';
import type { ConsulKvStore } from './store.ts';

/** Consul's size limit for a value or a transaction body. */
export const VALUE_BYTES_MAX = 512 * 1024;

export interface KvRouteDeps {
  /** The store prefix that maps to `kv/`. Starts and ends with a slash. */
  readonly root: string;
  readonly store: ConsulKvStore;
  readonly sessions: Sessions;
  readonly changes: ChangeTracker;
  readonly sessionChanges: ChangeTracker;
  readonly access: KvAccess;
  readonly waits: BlockingQueryLimiter;
}

/** Clients look for `too large`, `is too large` or `Value exceeds` in the message, and then retry in smaller chunks. */
export const valueSizeLimit: MiddlewareHandler = bodyLimit({
  maxSize: VALUE_BYTES_MAX,
  onError: (context) => {
    const length = context.req.header('content-length') ?? `more than ${VALUE_BYTES_MAX}`;
    const text = `Request body(${length} bytes) too large, max size: ${VALUE_BYTES_MAX} bytes`;
    return context.text(`${text}. Value exceeds ${VALUE_BYTES_MAX} byte limit: it is too large`, 413);
  },
});

interface WaitResult {
  /** The request's index if nothing has changed since, and 0 otherwise. */
  readonly index: number;
  /** The revision of the change that ended the wait. */
  readonly changeRevision: number | undefined;
}

/** For a blocking query, waits until the span changes. */
export async function waitIfBlocking(
  context: Context,
  span: KeySelector,
  changes: ChangeTracker,
  waits: BlockingQueryLimiter,
): Promise<WaitResult> {
  const { index, waitMs } = readBlockingParams(context);
  if (index === 0) return { index, changeRevision: undefined };
  const signal = createDisconnectSignal(context);
  const changed = await waits.run(() => changes.waitForChange(span, index, waitMs, signal));
  return { index: changed === undefined ? index : 0, changeRevision: changed };
}

/** Lets identical queries woken by the same change share one read. */
export class SharedReads {
  readonly #inFlightReads = new Map<string, Promise<unknown>>();

  read<T>(query: string, { changeRevision }: WaitResult, read: () => Promise<T>): Promise<T> {
    if (changeRevision === undefined) return read();
    const name = `${changeRevision} ${query}`;
    const running = this.#inFlightReads.get(name) ?? read().finally(() => this.#inFlightReads.delete(name));
    this.#inFlightReads.set(name, running);
    return running as Promise<T>;
  }
}

export function validateReadParams(context: Context): void {
  rejectConflictingModes(context);
  readBlockingParams(context);
  rejectOtherDatacenter(context);
}

/**
 * Sets the response headers for a read. If nothing changed, returns the client's index, even though other keys may have
 * advanced the store's revision. An index beyond that revision came from a different store and is ignored.
 */
export function setIndex(context: Context, revision: number, unchanged = 0): void {
  const index = unchanged > 0 && unchanged <= revision ? unchanged : revision;
  context.header('x-consul-index', String(Math.max(1, index)));
  context.header('x-consul-knownleader', 'true');
  context.header('x-consul-lastcontact', '0');
}

/** The store does not report which key was denied, so the response names both prefixes. */
export function createKvErrorHandler(root: string): ErrorHandler {
  return (error, context) => toErrorResponse(error, context, `needs readwrite permission on ${root} and ${ROOT}/`);
}

export function toErrorResponse(error: Error, context: Context, denial = 'lacks a required permission'): Response {
  if (error instanceof RequestError) return context.text(error.message, error.status);
  if (!(error instanceof RosterError)) throw error;
  if (isMaskedRejection(error))
    return context.text(`The cluster rejects the agent's credential: ${error.message}`, 500);
  if (error.kind === 'unreachable') return context.text('No cluster leader', 500);
  if (error.status === GrpcStatus.PERMISSION_DENIED) {
    return context.text(`Permission denied: the agent's cluster user ${denial}`, 403);
  }
  return context.text(error.message, error.code === 'RequestTooLarge' ? 413 : 500);
}
