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
  /** Without one that the client canceled. */
  readonly attempts: readonly LoggedAttempt[];
}

/** Returns undefined for a malformed line. */
export type LineParser = (line: string) => LoggedRequest | undefined;

/** What both proxies log if the client closes its connection first. */
export const CANCELED_STATUS = 499;
