/** --auto-promote: a learner requests its own promotion. The leader validates it like any membership change. */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Logger } from '../../config/log.ts';

const RETRY_MS = 500;

export interface PromotionDeps {
  readonly node: Pick<Node, 'changeMembers'>;
  readonly machine: Pick<StateMachine, 'membership'>;
  readonly log: Logger;
}

/** Resolves when the member is no longer a learner, or when `signal` is aborted. */
export async function promoteSelf(
  id: bigint,
  { node, machine, log }: PromotionDeps,
  signal: AbortSignal,
): Promise<void> {
  let reported = '';
  while (!signal.aborted && machine.membership.member(id)?.isLearner === true) {
    const result = await new Promise<object>((resolve) => node.changeMembers({ promote: id }, resolve));
    if (!(result instanceof RosterError)) return log.info('promoted to voter');
    if (result.message !== reported) log.info({ reason: result.message }, 'waiting for promotion to voter');
    reported = result.message;
    await sleep(RETRY_MS, signal);
  }
}
