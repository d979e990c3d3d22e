/** In the absence of faults, every output matches the ground truth. */
import { check } from '../../cluster/violation.ts';
import { LEADER_PORT_MIN } from '../system/leader.ts';
import { READMISSION_MS, RECONNECT_MS } from './bounds.ts';
import type { View } from './view.ts';

/**
 * Checks that each usable instance is listed once it and the reader have been fault-free for long enough. `faultFreeMs` is
 * the time since the last accidental deletion.
 */
export function checkListed(view: View, faultFreeMs: number): void {
  for (const { instance, usableTimer, writableTimer } of view.instances) {
    const isDue = Math.min(writableTimer.ms, view.connectedMs, faultFreeMs) >= RECONNECT_MS + READMISSION_MS;
    check(
      !isDue || usableTimer.ms < READMISSION_MS || view.ports?.includes(instance.port) === true,
      'convergence',
      () => `${view}, although ${instance.id} is usable and nothing is in its way`,
    );
  }
}

/** Checks that the list is exactly correct at the end of a run. */
export function checkExactList(view: View): void {
  const expected = view.instances.filter(({ usableTimer }) => usableTimer.ms >= 0).map(({ instance }) => instance.port);
  const isOptional = (port: number) =>
    port >= LEADER_PORT_MIN ||
    view.instances.some((truth) => truth.instance.port === port && truth.usableTimer.ms < 0 && truth.isShadowed(view));
  check(
    view.ports?.filter((port) => !isOptional(port)).join() === expected.join(),
    'convergence',
    () => `${view} after all faults have ended, instead of [${expected.join(' ')}]`,
  );
}
