/** Without faults, every output agrees with the truth. */
import { check } from '../../sim/violation.ts';
import { LEADER_PORT_MIN } from '../system/leader.ts';
import { READMISSION_MS, RECONNECT_MS } from './bounds.ts';
import { describeView, type View } from './view.ts';

/** Applies to each instance as soon as no fault has affected it or the reader for `calmMs`. */
export function checkListed(view: View, calmMs: number): void {
  for (const { instance, usable, connected } of view.instances) {
    const isDue = Math.min(connected.ms, view.connectedMs, calmMs) >= RECONNECT_MS + READMISSION_MS;
    check(
      !isDue || usable.ms < READMISSION_MS || view.ports?.includes(instance.port) === true,
      'convergence',
      () => `${describeView(view)}, although ${instance.id} is usable and nothing is in its way`,
    );
  }
}

/** Applies at the end of a run, without exceptions. */
export function checkExact(view: View): void {
  const expected = view.instances.filter(({ usable }) => usable.ms >= 0).map(({ instance }) => instance.port);
  check(
    view.ports?.filter((port) => port < LEADER_PORT_MIN).join() === expected.join(),
    'convergence',
    () => `${describeView(view)} after all faults have ended, instead of [${expected.join(' ')}]`,
  );
}
