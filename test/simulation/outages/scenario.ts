/** A single run: starts a fleet, injects overlapping faults, ends them, and waits for the outputs to converge. */
import type { Prng } from '../../../core/util/prng.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { READMISSION_MS, RECONNECT_MS, WRITE_RETRY_MS } from './checks/bounds.ts';
import { Checker } from './checks/checker.ts';
import { ACCESS_FAULTS } from './faults/access.ts';
import { type Fault, FaultContext } from './faults/context.ts';
import { FLEET_FAULTS } from './faults/fleet-changes.ts';
import { KUBERNETES_FAULTS } from './faults/kubernetes.ts';
import { NETWORK_FAULTS } from './faults/network.ts';
import { NODE_DRAIN_FAULTS } from './faults/node-drains.ts';
import { OPERATOR_FAULTS } from './faults/operator.ts';
import { PROCESS_FAULTS } from './faults/processes.ts';
import { backUp, STORE_FAULTS } from './faults/store.ts';
import type { Journal } from './journal.ts';
import { Fleet } from './system/fleet.ts';
import type { Task } from './task.ts';

const FAULTS: Record<string, Fault> = {
  ...NETWORK_FAULTS,
  ...STORE_FAULTS,
  ...PROCESS_FAULTS,
  ...OPERATOR_FAULTS,
  ...NODE_DRAIN_FAULTS,
  ...FLEET_FAULTS,
  ...ACCESS_FAULTS,
  ...KUBERNETES_FAULTS,
};

const WARM_UP_MS = 20_000;
const FAULT_PHASE_MS = 420_000;
const SETTLE_MS = RECONNECT_MS + READMISSION_MS + WRITE_RETRY_MS;
/**
 * The maximum delay between faults varies by seed, because some bugs need overlapping faults and others need quiet
 * periods.
 */
const PAUSES_MS_MAX = [15_000, 30_000, 60_000];

export async function run(prng: Prng, { faults }: Task, journal: Journal): Promise<void> {
  const names = faults ?? chooseFaults(prng);
  const unknown = names.find((name) => !Object.hasOwn(FAULTS, name));
  if (unknown !== undefined) throw new Error(`unknown fault ${unknown}; use ${Object.keys(FAULTS).join(', ')}`);
  journal.note('run', `faults: ${names.join(', ')}`);
  const includes = (group: object) => names.some((name) => name in group);
  const fleet = new Fleet(prng, journal, {
    hasAuth: includes(ACCESS_FAULTS),
    hasKubernetes: includes(KUBERNETES_FAULTS),
  });
  const checker = new Checker(fleet);
  const ending = new AbortController();
  const context = new FaultContext(fleet, checker, prng, journal, ending.signal);
  await fleet.start();
  checker.start();
  await sleep(WARM_UP_MS);

  const pauseMsMax = context.pick(PAUSES_MS_MAX);
  const running: Promise<void>[] = [];
  setTimeout(() => ending.abort(), FAULT_PHASE_MS);
  while (!ending.signal.aborted) {
    await backUp(context);
    running.push(FAULTS[context.pick(names)]!(context));
    // Faults must occur in quick succession to trigger races.
    await context.wait([1, prng.int(5) === 0 ? 100 : pauseMsMax]);
  }
  await Promise.all(running);
  context.note('all faults have ended');
  await sleep(SETTLE_MS);
  checker.checkFinalState();
}

/** Each seed uses a subset of the faults so that rare combinations recur within a run. */
function chooseFaults(prng: Prng): readonly string[] {
  return Object.keys(FAULTS).filter((name) => name === 'partitionHosts' || prng.int(10) < 3);
}
