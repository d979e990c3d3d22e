import type { CliContext } from '../../lib/cli/context.ts';
import type { ServiceChange } from '../service/service.ts';

export interface AgentCliContext extends CliContext {
  onChange?: (change: ServiceChange) => void;
  /** Called when the agent has stopped for a restart, and the next process is waiting for this one to exit. */
  onHandedOver?: () => void;
}
