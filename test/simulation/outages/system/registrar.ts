import type { Instance } from './instance.ts';
import type { Store } from './store.ts';

/** `uncertain` means that some requests may succeed and others fail, so the checks assume neither. */
export type LinkState = 'up' | 'down' | 'uncertain';

/** A component that registers instances: either a host's agent or a Kubernetes cluster's replicas. */
export interface Registrar {
  readonly instances: readonly Instance[];
  /** `restarting` means stopped with the `restart` policy. */
  readonly agent: 'running' | 'killed' | 'restarting' | 'stopping' | 'stopped';
  /** When the current process started. */
  readonly startedMs: number;
  readLinkState(store: Store): LinkState;
  /** Must be called after an instance is registered or deregistered. */
  reportInstances(): void;
}
