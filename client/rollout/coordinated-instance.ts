/** What the code that reconciles a group's records needs to know about its own instance. */
import { randomUUID } from 'node:crypto';
import type { RolloutVersion } from '../../model/rollouts/change.ts';
import type { InstanceEvent, InstanceRolloutState, Trial, ValueSet } from '../../model/rollouts/instance.ts';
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
  /** Whether the wanted values still reflect the store. If not, another offer is about to follow. */
  hasCurrentInputs(options: CallOptions): Promise<boolean>;
  /** Whether {@link hasCurrentInputs} is already known to be false. */
  isOutdated(): boolean;
  /** Must precede the write, whose response may be lost. */
  noteProposal(version: RolloutVersion, values: ValueSet): void;
  /** Reads the group without the instance's own records. */
  readGroup(options: CallOptions): Promise<GroupSnapshot>;
  dispatch(event: Exclude<InstanceEvent<ValueSet>, { kind: 'offer' | 'read' }>): void;
  /** Requests another pass. */
  wake(): void;
}

/** `trial` must have a version. */
export function createTurn(
  { name }: CoordinatedInstance,
  values: ValueSet,
  {
    version,
    previous,
    wasHealthy,
    isRestart,
  }: Pick<Trial<ValueSet>, 'version' | 'previous' | 'wasHealthy' | 'isRestart'>,
): Turn {
  const { id, track, restart } = version!;
  const change = values.change?.track === track ? { ...values.change, id, restart } : version!;
  return {
    id: randomUUID(),
    instance: name,
    change,
    previous: previous?.change,
    ...(isRestart && { isRestart }),
    ...(!wasHealthy && { wasUnhealthy: true }),
  };
}
