/** Logs what an operator needs to know about a change of an instance's state. */
import type { Logger } from '../../lib/log/log.ts';
import type { InstanceRolloutState, ValueSet } from '../../model/rollouts/instance.ts';
import type { GroupName } from '../../model/rollouts/records.ts';

type State = InstanceRolloutState<ValueSet>;

export function logTransition(log: Logger, name: GroupName, before: State, after: State): void {
  const { phase, failure, outlook, target, wanted } = after;
  if (failure !== undefined && failure.values !== before.failure?.values)
    log.error(name, `this instance ${failure.reason}`);
  const [halt, known] = [outlook?.halt, before.outlook?.halt];
  if (halt === undefined && known !== undefined) log.info(name, 'the rollout is no longer halted');
  if (halt !== undefined && halt.id !== known?.id) {
    const { instance, reason, pause } = halt;
    if (pause === undefined) log.error({ ...name, instance, reason }, 'the rollout is halted');
    else log.warn({ ...name, paused: pause.prefix, by: pause.by }, 'the rollout is paused');
  }
  if (phase === before.phase || after.startedMs !== undefined || outlook === undefined) return;
  const cause = halt === undefined ? 'no instance has passed with the newest ones yet' : 'the rollout is halted';
  if (before.phase.kind !== 'stopped') {
    if (halt === undefined || (failure !== undefined && failure !== before.failure)) return;
    if (target.id === wanted.id)
      log.warn(name, "trying the halted values again, because the group's previous ones have failed too");
    else log.warn(name, `returning to the group's previous values, because ${cause}`);
  } else if (target.id !== wanted.id) log.warn(name, `starting with the group's previous values, because ${cause}`);
  else if (outlook.stable && outlook.candidate && !outlook.stableValues && !outlook.isProven)
    log.warn(name, "starting with the newest values, because the group's previous values cannot be read");
}
