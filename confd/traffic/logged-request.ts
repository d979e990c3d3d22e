/** One line of a counts file. */
import type { FailureKind } from '../../model/traffic/records.ts';

export interface LoggedAttempt {
  readonly endpoint: string;
  readonly failure: FailureKind | undefined;
}

export interface LoggedRequest {
  /** Empty if the configuration names none. */
  readonly route: string;
  /** The one that the client received. */
  readonly status: number;
  readonly seconds: number;
  /** Without one that the client canceled early. */
  readonly attempts: readonly LoggedAttempt[];
  /** The instance that had that one. */
  readonly canceledAt?: string;
  /** The instance whose response began, but did not end. */
  readonly unfinishedAt?: string;
}

/** Returns undefined for a malformed line. */
export type LineParser = (line: string) => LoggedRequest | undefined;

/** What both proxies log if the client closes its connection first. */
export const CANCELED_STATUS = 499;

/** A client that gives up after this long without a response header has met a timeout, not changed its mind. */
const PATIENCE_SECONDS = 5;

/** `endpoint` is the instance that had the request when the client canceled it, if it had not begun to respond. */
export function resolveCancellation(request: LoggedRequest, endpoint: string | undefined): LoggedRequest {
  if (endpoint === undefined) return request;
  if (request.seconds < PATIENCE_SECONDS) return { ...request, canceledAt: endpoint };
  return { ...request, status: 504, attempts: [...request.attempts, { endpoint, failure: 'response' }] };
}
