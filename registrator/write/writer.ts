/**
 * The interface through which the agent writes its services. Implemented by the reconciler, and by a replica that runs
 * a reconciler while it is the leader.
 */
import type { MarkerClient } from '../../client/registration/marker-writer.ts';
import { withTimeout } from '../../lib/async/wait.ts';
import type { Registry } from './registries/registry.ts';

/** `keep` leaves the instances and their hold markers in place, as a crash does. */
export type CloseMode = 'release' | 'keep';

/** Store write status, as shown to operators. */
export interface WriteStatus {
  /** Why the last store update failed, or empty if it succeeded. */
  trouble: string;
  /** Permission errors, keyed by service name. Other services are not affected. */
  denials: ReadonlyMap<string, string>;
  /** The names of the services that another running agent registers under the same node ID. */
  contested?: readonly string[];
  transactions: number;
  keys: number;
  leases: number;
}

export interface Writer {
  readonly status: WriteStatus;
  start(): void;
  /** Called when the desired state may have changed. */
  trigger(): void;
  /**
   * Resolves once the store reflects the desired state as of this call, except for denied services. Never resolves if
   * the writer is closed first.
   */
  written(): Promise<void>;
  /** Resolves to the leases that a successor can resume. Never rejects. */
  close(mode: CloseMode): Promise<bigint[]>;
}

/** The registry that a reconciler writes to, and the leases that it inherits. */
export interface WriteTarget {
  readonly registry: Registry;
  readonly markerClient: MarkerClient | undefined;
  readonly inheritedLeases: readonly bigint[];
  /** Returns a digest of the source's state, which other replicas compare with their own. */
  readonly readDigest?: () => string | undefined;
}

/** Like `written`, but resolves to false after `timeoutMs`, or if `service` (by default, any service) is denied. */
export async function flush(writer: Writer, timeoutMs: number, service?: string): Promise<boolean> {
  const isAccepted = writer.written().then(() => {
    const { denials } = writer.status;
    return service === undefined ? denials.size === 0 : !denials.has(service);
  });
  return (await withTimeout(isAccepted, timeoutMs)) ?? false;
}
