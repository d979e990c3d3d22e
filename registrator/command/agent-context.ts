import type { ServiceChange } from '../service.ts';
import type { CliContext } from './context.ts';

export interface AgentCliContext extends CliContext {
  onChange?: (change: ServiceChange) => void;
  /** Called when the agent has stopped for a restart, and the next process is waiting for this one to exit. */
  onHandedOver?: () => void;
}
