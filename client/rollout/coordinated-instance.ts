/** What the code that reconciles a group's records needs to know about its own instance. */
import { randomUUID } from 'node:crypto';
import type { RolloutChange } from '../../model/rollouts/change.ts';
import type { InstanceEvent, InstanceRolloutState, ValueSet } from '../../model/rollouts/instance.ts';
import type { RolloutPolicy } from '../../model/rollouts/policy.ts';
import type { Turn } from '../../model/rollouts/records.ts';
import type { CallOptions } from '../kv/api.ts';
import type { GroupSnapshot } from './group-reader.ts';

export interface CoordinatedInstance {
  readonly name: string;
  readonly policy: RolloutPolicy;
  /** See {@link Halt.log}. */
  readonly logName: string | undefined;
  getState(): InstanceRolloutState<ValueSet>;
  /** See {@link RolloutOptions.confirmHealth}. */
  confirmHealth(): boolean;
  /** Reads the group without the instance's own records. */
  readGroup(options: CallOptions): Promise<GroupSnapshot>;
  dispatch(event: Exclude<InstanceEvent<ValueSet>, { values: ValueSet }>): void;
  /** Requests another pass. */
  wake(): void;
}

export function createTurn(instance: CoordinatedInstance, change: RolloutChange): Turn {
  const { phase, target } = instance.getState();
  const previous = (phase.kind === 'restarting' ? phase.previous : target).change;
  return { id: randomUUID(), instance: instance.name, change, previous };
}
