import type { CliContext } from '../../exec/cli/context.ts';
import type { ServiceChange } from '../service/service.ts';

export interface AgentCliContext extends CliContext {
  onChange?: (change: ServiceChange) => void;
  /** Called once the agent has stopped for a restart, while the next process waits for this one to exit. */
  onHandedOver?: () => void;
  /** Called once the instances are drained for a shutdown of the host. */
  onDrained?: () => void;
}
