/**
 * Proxy caller identity: which metadata is forwarded to the store, and which callers may share responses. The store
 * authenticates every caller; the proxy verifies nothing.
 */
import type { RequestMetadata } from '../../../client/transport/endpoint.ts';
import { VERIFIES_HISTORY_HEADER } from '../../../client/watch/watch-multiplexer.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { AUTHOR_HEADER, AUTHOR_TOKEN_HEADER, REASON_HEADER } from '../../../core/wire/history.ts';
import type { CallContext, UnaryCallback } from '../../../lib/grpc/call/service.ts';

/** The metadata keys that etcd and Roster servers read. All others are dropped. */
const FORWARDED_METADATA = [
  'token',
  'authorization',
  'client-api-version',
  'hasleader',
  AUTHOR_HEADER,
  AUTHOR_TOKEN_HEADER,
  REASON_HEADER,
] as const;

/** The metadata to forward with a call. */
export function extractMetadata(call: CallContext): RequestMetadata {
  const metadata: Record<string, string> = {};
  for (const name of FORWARDED_METADATA) {
    const value = call.metadata(name);
    if (value !== undefined) metadata[name] = value;
  }
  return metadata;
}

/** Callers with the same token (or with none) have the same ID and may share responses. */
export interface ProxyCaller {
  readonly id: string;
  /** Credentials for calls that the proxy makes on the caller's behalf. */
  readonly metadata: RequestMetadata;
}

export function identifyCaller(call: CallContext): ProxyCaller {
  const { token, authorization } = extractMetadata(call);
  const metadata = {
    ...(token === undefined ? {} : { token }),
    ...(authorization === undefined ? {} : { authorization }),
  };
  return { id: JSON.stringify([token ?? '', authorization ?? '']), metadata };
}

export function requiresLeader(call: CallContext): boolean {
  return call.metadata('hasleader') === 'true';
}

export function verifiesHistory(call: CallContext): boolean {
  return call.metadata(VERIFIES_HISTORY_HEADER) === 'true';
}

/** Returns a signal that aborts when the caller disconnects or its deadline passes. */
export function createCallSignal(call: CallContext): AbortSignal {
  const controller = new AbortController();
  call.onCancel(() => controller.abort());
  return controller.signal;
}

/** Completes a call with the result of `work`. An unexpected error is a bug and is thrown. */
export function completeCall<Res>(work: Promise<Res>, done: UnaryCallback<Res>): void {
  const run = async () => done(await work.catch(asOperationalError));
  void run();
}

/** Returns an operational error, and rethrows any other. */
export function asOperationalError(error: unknown): RosterError {
  if (error instanceof RosterError) return error;
  throw error;
}

/** Creates the error for an exceeded proxy limit. */
export function proxyLimitError(what: string, limit: number): RosterError {
  return otherError(GrpcStatus.RESOURCE_EXHAUSTED, `grpc-proxy: too many ${what} (limit ${limit})`);
}
