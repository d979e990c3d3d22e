/** The handle to a running member, held by `roster serve`, `roster dev`, or a test. */
import type { AuditSink } from '../../config/audit-log.ts';
import type { AuthBootstrapOptions } from '../../config/image-variables.ts';
import type { ShutdownReason } from './shutdown.ts';

export interface RunningServer {
  /** The client URLs, with the ports that were actually bound. Empty if the member never started serving. */
  readonly clientUrls: readonly string[];
  /** Settles when the server must be stopped, because of a fatal error or its removal from the cluster. */
  readonly ended: Promise<ShutdownReason>;
  /**
   * Resolves when the member has caught up and is known to the cluster. Requests that need no leader are served
   * earlier.
   */
  readonly joined: Promise<void>;
  /**
   * Liveness check; must be called regularly. Returns false if committed entries have been pending since the last call
   * and none has been applied.
   */
  isAlive(): boolean;
  /** Transfers leadership, rejects new calls, finishes in-flight calls, and flushes everything to disk. Idempotent. */
  stop(): Promise<void>;
}

export interface ServeOptions {
  /** See image-variables.ts. */
  readonly access?: AuthBootstrapOptions;
  /**
   * Keeps everything in memory and ignores the data directory. Only for new members, which then cannot be restarted.
   */
  readonly inMemory?: boolean;
  /** See --audit-log. */
  readonly audit?: AuditSink;
  /** Called with a human-readable status during long-running startup work. */
  readonly onProgress?: (status: string) => void;
  /** Called with a human-readable status when the member's state changes. */
  readonly onStatus?: (status: string) => void;
}
