/** A node's lifecycle phase and its logical clock, measured in ticks. */
import type { RosterError } from '../errors.ts';
import type { Inconsistency } from '../raft/inconsistency.ts';
import type { NodeConfig } from './deps.ts';

/**
 * `stopping`: accepted requests are draining. `closing`: no requests are pending, and the state is being made durable.
 */
type Phase = 'new' | 'running' | 'stopping' | 'closing' | 'stopped' | 'failed';

export class NodeLifecycle {
  phase: Phase = 'new';
  tick = 0;
  readonly timeoutTicks: number;
  /** Called at most once. Nothing may be acknowledged afterward. */
  onFailed: ((error: RosterError, contradiction: Inconsistency | undefined) => void) | undefined;

  constructor({ requestTimeoutMs, tickMs }: NodeConfig) {
    this.timeoutTicks = Math.ceil(requestTimeoutMs / tickMs);
  }

  /** Whether new requests are accepted. */
  get isRunning(): boolean {
    return this.phase === 'running';
  }

  /** Whether the node has ceased all work other than finishing its shutdown. */
  get isHalted(): boolean {
    return this.phase === 'failed' || this.phase === 'closing' || this.phase === 'stopped';
  }

  /** The tick at which a request that arrives now times out. */
  get deadlineTick(): number {
    return this.tick + this.timeoutTicks;
  }

  fail(error: RosterError, contradiction?: Inconsistency): void {
    if (this.phase === 'failed' || this.phase === 'stopped') return;
    this.phase = 'failed';
    this.onFailed?.(error, contradiction);
  }
}
