/** The contract between the agent and what writes its services: a reconciler, or a replica that runs one while it leads. */
import type { MarkerClient } from '../../client/registration/marker-writer.ts';
import { withTimeout } from '../../lib/host/wait.ts';
import type { Registry } from './registries/registry.ts';

/** `keep` leaves the instances until their leases expire. `restart` also leaves their hold markers. */
export type CloseMode = 'release' | 'keep' | 'restart';

/** State of the connection to the store, for operators. */
export interface WriteStatus {
  /** Why the last update of the store failed; empty if it succeeded. */
  trouble: string;
  /** Why the store denies single services, by name. The others are not affected. */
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
   * Resolves when the store holds the state that was desired at the time of the call, except for denied services.
   * Stays pending if the writer is closed first.
   */
  written(): Promise<void>;
  /** Resolves with the leases that a successor can continue. Never rejects. */
  close(mode: CloseMode): Promise<bigint[]>;
}

/** Where a reconciler writes, and what it takes over. */
export interface WriteTarget {
  readonly registry: Registry;
  readonly markerClient: MarkerClient | undefined;
  readonly inheritedLeases: readonly bigint[];
  /** Identifies the state of the source, for other replicas to compare with theirs. */
  readonly readDigest?: () => string | undefined;
}

/** Like `written`, but resolves with false after `timeoutMs`, or if `service` (default: any) is denied. */
export async function flush(writer: Writer, timeoutMs: number, service?: string): Promise<boolean> {
  const isAccepted = writer.written().then(() => {
    const { denials } = writer.status;
    return service === undefined ? denials.size === 0 : !denials.has(service);
  });
  return (await withTimeout(isAccepted, timeoutMs)) ?? false;
}
