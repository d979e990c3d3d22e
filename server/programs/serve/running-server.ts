/** A running member as its owner sees it: the command, `roster dev` or a test. */
import type { AuditSink } from '../../config/audit-log.ts';
import type { FirstAccess } from '../../config/image-variables.ts';
import type { EndReason } from './ending.ts';

export interface RunningServer {
  /** The URLs for clients, with the actual ports. Empty if the member has never served. */
  readonly clientUrls: readonly string[];
  /** Settles when the server must be stopped, because of a fatal error or its removal from the cluster. */
  readonly ended: Promise<EndReason>;
  /**
   * Resolves when the member has caught up and is known to the cluster. Requests that need no leader are served
   * earlier.
   */
  readonly joined: Promise<void>;
  /**
   * Must be called regularly: returns false if committed entries have been waiting since the last call and none was
   * applied.
   */
  isAlive(): boolean;
  /**
   * Transfers leadership, rejects new calls, completes current ones, and makes everything durable. Can be called
   * repeatedly.
   */
  stop(): Promise<void>;
}

export interface ServeOptions {
  /** See image-variables.ts. */
  readonly access?: FirstAccess;
  /** Keep everything in memory, and ignore the data directory. Only for new members, which cannot be started again. */
  readonly inMemory?: boolean;
  /** Warn if nothing compacts the history. */
  readonly expectsRetention?: boolean;
  /** See --audit-log. */
  readonly audit?: AuditSink;
  /** Called during long work at the start, with a status for people. */
  readonly onProgress?: (status: string) => void;
  /** Called when the state of the member changes, with a status for people. */
  readonly onStatus?: (status: string) => void;
}
