import type { Instance } from './instance.ts';
import type { Store } from './store.ts';

/** `uncertain`: some requests may succeed and others fail, so the checks rely on neither. */
export type Link = 'up' | 'down' | 'uncertain';

/** What registers instances: the agent of a host, or the replicas of a Kubernetes cluster. */
export interface Registrar {
  readonly instances: readonly Instance[];
  /** `restarting`: stopped with the policy `restart`. */
  readonly agent: 'running' | 'killed' | 'restarting' | 'stopping' | 'stopped';
  /** When the current run began. */
  readonly startedMs: number;
  linkTo(store: Store): Link;
  /** Must be called when an instance was registered or deregistered. */
  reportInstances(): void;
}
